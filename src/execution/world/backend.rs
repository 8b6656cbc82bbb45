//! The trait that each world implements, so that [`commands`](super::commands) can carry out a
//! command in the same way in both.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::DiskFault;
use twinboard_configuration::system::name::CableName;
use twinboard_configuration::system::{NodeIndex, System};
use twinboard_messaging::broker;
use twinboard_messaging::cable::{CableCommand, CableState};
use twinboard_messaging::mqtt::Message;
use twinboard_messaging::program::state::TO_PROCESS;
use twinboard_messaging::program::{ConnectionState, Input, ProgramState};

use super::record::WorldRecord;
use super::request::LiveRequest;
use super::snapshot::RunState;
use crate::trace::Event;
use crate::trace::fact::Fact;

/// Actions on hosts and nodes, which are given by their indexes in the system.
///
/// In the simulated world no method waits: virtual time passes inside the call.
pub(super) trait WorldBackend {
    fn system(&self) -> &Arc<System>;
    /// Takes over another system. Nodes that are the same in both stay as they are. The others must
    /// have ended, and the new ones do not run yet. After an error, nothing has changed.
    async fn replace_system(&mut self, system: Arc<System>) -> Result<(), String>;
    /// As [`Self::replace_system`], for a system that differs only in the clients of the console.
    async fn replace_programs(&mut self, system: Arc<System>) -> Result<(), String>;
    /// Adds an event to the trace.
    fn record(&mut self, event: Event);
    /// The trace, the verdict and all else that the world has recorded.
    fn recorded(&mut self) -> &mut WorldRecord;
    /// Tells the trace and the history which system runs now.
    fn record_system(&mut self) {
        let system = Arc::clone(self.system());
        let event = self.recorded().follow_system(&system);
        self.record(event);
    }
    /// Tells the trace of the messages that still waited in the `last` state of a program.
    fn record_unprocessed(&mut self, program: NodeIndex, last: &ProgramState) {
        if let Some(count @ 1..) = last.shown.number(TO_PROCESS) {
            let program = self.system().node(program).name.clone();
            self.record(Fact::Unprocessed { program, count }.into());
        }
    }

    /// Whether a client from outside had taken the place of this program, and is expected back.
    fn awaits_successor(&self, _program: NodeIndex) -> bool {
        false
    }

    /// Gives the places of successors that are offline back to the built-in programs.
    fn stop_awaiting_successors(&mut self) {}

    fn has_power(&self, host: usize) -> bool;
    /// Switches a host's power. This starts and ends no node.
    fn set_power(&mut self, host: usize, on: bool);

    fn run_state(&self, node: NodeIndex) -> &RunState;
    /// Whether a node has not started only because the user has not allowed its command yet.
    fn awaits_consent(&self, _node: NodeIndex) -> bool {
        false
    }
    /// Starts a node. If that fails, its [`RunState`] says why.
    async fn start(&mut self, node: NodeIndex);
    /// Stops a node (`cleanly`) or kills it.
    async fn end(&mut self, node: NodeIndex, cleanly: bool);
    /// Freezes or thaws a node.
    async fn freeze(&mut self, node: NodeIndex, frozen: bool) -> Result<(), String>;

    /// The real port of a broker or a balancer. A simulated world has none, and uses those of the
    /// config files.
    fn public_port(&self, _node: NodeIndex) -> Option<u16> {
        None
    }
    /// See [`Program::is_finished`](twinboard_messaging::program::Program::is_finished).
    fn is_finished(&self, program: NodeIndex) -> bool;

    /// Gives an input to a broker, which must run.
    fn send_to_broker(&mut self, broker: NodeIndex, input: broker::Input) -> Result<(), String>;
    /// The status of Twinboard's broker while it runs, after all inputs so far.
    async fn broker_status(&self, broker: NodeIndex) -> Option<broker::Status>;
    /// Whether a program is connected to its broker.
    fn connection(&self, program: NodeIndex) -> ConnectionState;
    /// What a built-in program shows, or showed when it ended.
    fn program_state(&self, program: NodeIndex) -> ProgramState;
    /// Replaces that state, while the program does not run.
    fn set_program_state(&mut self, program: NodeIndex, state: ProgramState);
    /// Holds or releases the timer of a program's present process, which must run.
    fn hold_timer(&mut self, program: NodeIndex, is_held: bool) -> Result<(), String>;
    /// Gives an input to a program, which must run.
    fn send_input(&mut self, program: NodeIndex, input: Input) -> Result<(), String>;
    /// Publishes a message through a program's connection. The program must run.
    fn publish_message(&mut self, program: NodeIndex, message: Message) -> Result<(), String>;

    /// The state of a cable, if there is one of that name.
    fn cable_state(&self, name: &CableName) -> Option<CableState>;
    /// Sets or removes a fault of a cable. The caller records the command in the trace.
    fn apply(&mut self, name: &CableName, command: CableCommand);
    /// Fails if a fault of this cable may have no effect, because the user's program that should
    /// use the cable seems to bypass it.
    fn check_fault(&mut self, _name: &CableName) -> Result<(), String> {
        Ok(())
    }
    /// Gives a host an empty disk. Its broker must not run.
    fn erase_disk(&mut self, host: usize) -> Result<(), String>;
    /// As [`Self::erase_disk`], but keeps a copy if the disk is a real one.
    fn archive_disk(&mut self, host: usize) -> Result<(), String> {
        self.erase_disk(host)
    }
    /// Removes all faults from the cables of a host's nodes.
    fn mend_cables(&mut self, host: usize);
    /// Makes a host's disk full or slow, or ends that.
    fn set_disk(&mut self, host: usize, fault: Option<DiskFault>);

    /// Carries out a request that needs real time. The simulated world refuses it.
    async fn handle_live(&mut self, _request: LiveRequest) -> Result<(), String> {
        Err(LiveRequest::NEEDS_REAL_TIME.to_owned())
    }

    /// Lets the nodes work for a while, and records what they do.
    async fn wait(&mut self, time: Duration);

    /// Gives the final verdict on everything so far.
    async fn judge(&mut self);
    /// Archives the state, so that all brokers start empty. Only while no node runs. The text says
    /// what happened.
    fn archive_state(&mut self) -> Result<String, String>;
    /// Puts back the state that is archived in the folder `aside`. Only while no node runs.
    fn restore_state(&mut self, aside: &Path) -> Result<String, String>;
}
