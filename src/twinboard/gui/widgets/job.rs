//! Runs a long computation, such as a simulation, without freezing the window. The work is a future
//! that pauses between short [`slices`](twinboard_execution::run::slices). On a desktop a thread runs it, and in
//! a browser each frame runs a few slices.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError};
use egui::{Context, Id, Role, Sense, Ui, WidgetInfo};
use twinboard_execution::run::slices::next_slice;
use web_time::Instant;

use crate::gui::style::theme;
use crate::gui::widgets::{IN_BROWSER, controls};

/// How long a frame computes in a browser. On a desktop, it waits this long for a new job, so that a short one shows no
/// spinner.
pub(crate) const FRAME_TIME: Duration = Duration::from_millis(25);
/// A spinner turns in steps of this time. More frames would take the processor from the job.
const SPINNER_STEP: Duration = Duration::from_millis(125);

type Work<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Where jobs run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Runner {
    Thread,
    /// In each frame for this time, but at least for one slice.
    Frames(Duration),
}

impl Runner {
    fn of(ctx: &Context) -> Self {
        let usual = if cfg!(test) {
            // Tests count frames.
            Self::Frames(Duration::MAX)
        } else if IN_BROWSER {
            Self::Frames(FRAME_TIME)
        } else {
            Self::Thread
        };
        ctx.data(|data| data.get_temp(Id::unique("runner"))).unwrap_or(usual)
    }

    #[cfg(test)]
    pub(crate) fn install(self, ctx: &Context) {
        ctx.data_mut(|data| data.insert_temp(Id::unique("runner"), self));
    }
}

/// A computation that the window polls. Dropping the job abandons it after its present slice.
pub(crate) struct Job<T> {
    /// None once a thread has it, or when it is finished.
    work: Option<Work<T>>,
    thread: Option<Worker<T>>,
}

struct Worker<T> {
    handle: JoinHandle<()>,
    result: Receiver<T>,
    /// The thread ends when this is dropped.
    _is_wanted: Arc<()>,
}

impl<T: Send + 'static> Job<T> {
    /// The work begins with the first [`Self::poll`].
    pub(crate) fn new(work: impl Future<Output = T> + Send + 'static) -> Self {
        Self { work: Some(Box::pin(work)), thread: None }
    }

    /// Returns the result, once. Call it in each frame until then; there will be a frame when the result is ready.
    pub(crate) fn poll(&mut self, ctx: &Context) -> Option<T> {
        if self.thread.is_some() {
            return self.receive(Duration::ZERO);
        }
        let mut work = self.work.take()?;
        let Runner::Frames(limit) = Runner::of(ctx) else {
            self.thread = Some(Worker::start(work, ctx.clone()));
            return self.receive(FRAME_TIME);
        };
        let began = Instant::now();
        loop {
            if let Some(result) = next_slice(work.as_mut()) {
                return Some(result);
            }
            if began.elapsed() >= limit {
                self.work = Some(work);
                ctx.request_repaint();
                return None;
            }
        }
    }

    #[cfg_attr(
        target_arch = "wasm32",
        expect(clippy::disallowed_methods, reason = "a page starts no thread")
    )]
    fn receive(&mut self, within: Duration) -> Option<T> {
        let received = self.thread.as_ref()?.result.recv_timeout(within);
        if matches!(received, Err(RecvTimeoutError::Timeout)) {
            return None;
        }
        if let Err(panic) = self.thread.take()?.handle.join() {
            std::panic::resume_unwind(panic);
        }
        received.ok()
    }
}

impl<T: Send + 'static> Worker<T> {
    #[cfg_attr(
        target_arch = "wasm32",
        expect(clippy::disallowed_methods, reason = "a page starts no thread")
    )]
    fn start(mut work: Work<T>, ctx: Context) -> Self {
        let (sender, result) = crossbeam_channel::bounded(1);
        let is_wanted = Arc::new(());
        let owner = Arc::downgrade(&is_wanted);
        let window = ctx.viewport_id();
        let compute = move || {
            while owner.strong_count() > 0 {
                if let Some(result) = next_slice(work.as_mut()) {
                    // This fails only if the job was abandoned during its last slice.
                    if sender.send(result).is_ok() {
                        ctx.request_repaint_of(window);
                    }
                    return;
                }
            }
        };
        let handle = std::thread::Builder::new().name("job".to_owned()).spawn(compute);
        Self { handle: handle.expect("a thread for a job"), result, _is_wanted: is_wanted }
    }
}

impl<T> fmt::Debug for Job<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Job").finish_non_exhaustive()
    }
}

/// Polls the job in `slot`, if there is one, and removes it when it returns its result.
pub(crate) fn take_result<T: Send + 'static>(
    slot: &mut Option<Job<T>>,
    ctx: &Context,
) -> Option<T> {
    let result = slot.as_mut()?.poll(ctx)?;
    *slot = None;
    Some(result)
}

/// Shows that a job is running: a ring that turns, and what it does.
pub(crate) fn show_progress(ui: &mut Ui, text: &str) {
    const DOTS: u8 = 8;
    ui.horizontal(|ui| {
        let size = theme::sizes(ui).text;
        let (rect, ring) = ui.allocate_exact_size(egui::Vec2::splat(size), Sense::hover());
        ring.widget_info(|| WidgetInfo::new(Role::ProgressIndicator));
        let steps = ui.input(|input| input.time) / SPINNER_STEP.as_secs_f64();
        for dot in 0..DOTS {
            let angle = std::f32::consts::TAU * f32::from(dot) / f32::from(DOTS);
            let is_lit = (steps - f64::from(dot)).rem_euclid(f64::from(DOTS)) < 3.0;
            let palette = theme::palette(ui);
            let colour = if is_lit { palette.accent } else { palette.edge };
            let centre = rect.center() + egui::Vec2::angled(angle) * size * 0.45;
            ui.painter().circle_filled(centre, size / 9.0, colour);
        }
        controls::remark(ui, text);
    });
    ui.ctx().request_repaint_after(SPINNER_STEP);
}

#[cfg(test)]
mod tests {
    use twinboard_execution::run::slices::end_slice;

    use super::*;

    const LONG: Duration = Duration::from_mins(1);

    fn context(runner: Runner) -> Context {
        let ctx = Context::default();
        runner.install(&ctx);
        ctx
    }

    #[test]
    fn in_a_browser_a_frame_computes_a_part() {
        let ctx = context(Runner::Frames(Duration::ZERO));
        let mut job = Job::new(async {
            end_slice().await;
            end_slice().await;
            7
        });
        assert_eq!([(); 4].map(|()| job.poll(&ctx)), [None, None, Some(7), None]);
    }

    #[test]
    fn a_frame_does_not_wait_for_a_thread() {
        let ctx = context(Runner::Thread);
        let (allow, allowed) = crossbeam_channel::bounded(1);
        let mut job = Job::new(async move { allowed.recv_timeout(LONG).expect("a number") });
        assert_eq!(job.poll(&ctx), None);
        allow.send(7).expect("the job waits");
        assert_eq!(job.receive(LONG), Some(7));
    }

    #[test]
    fn the_thread_of_an_abandoned_job_ends() {
        let (alive, ended) = crossbeam_channel::bounded::<()>(0);
        let mut job = Job::<()>::new(async move {
            let _alive = alive;
            loop {
                end_slice().await;
            }
        });
        assert_eq!(job.poll(&context(Runner::Thread)), None);
        drop(job);
        assert_eq!(ended.recv_timeout(LONG), Err(RecvTimeoutError::Disconnected));
    }
}
