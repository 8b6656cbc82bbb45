//! Finds and changes the tables of `scenario.toml` without disturbing comments and layout.

use toml_edit::{Array, ArrayOfTables, DocumentMut, Item, Table, TableLike, Value};

/// The `[[board]]` tables. It is an error if the boards are written as an inline list.
pub(super) fn boards(document: &mut DocumentMut) -> Result<&mut ArrayOfTables, String> {
    if document.get("board").and_then(Item::as_array).is_some_and(Array::is_empty) {
        document.remove("board");
    }
    let boards = document.entry("board").or_insert_with(|| ArrayOfTables::new().into());
    boards.as_array_of_tables_mut().ok_or_else(|| {
        let help = "write each board of scenario.toml below its own `[[board]]`: then it can be \
                    changed here";
        help.to_owned()
    })
}

pub(super) fn find_board<'a>(
    document: &'a mut DocumentMut,
    board: &str,
) -> Result<&'a mut Table, String> {
    let found = boards(document)?.iter_mut().find(|table| text(*table, "name") == Some(board));
    found.ok_or_else(|| format!("there is no board {board}"))
}

/// The value of a key, if it is a string.
pub(super) fn text<'a>(table: &'a dyn TableLike, key: &str) -> Option<&'a str> {
    table.get(key)?.as_str()
}

/// The programs of a board, in sections of their own or in one line.
pub(super) fn programs(board: &Table) -> impl Iterator<Item = &dyn TableLike> {
    let programs = board.get("program");
    let sections = programs.and_then(Item::as_array_of_tables).into_iter().flatten();
    let inline = programs.and_then(Item::as_array).into_iter().flatten();
    let sections = sections.map(|table| table as &dyn TableLike);
    sections.chain(inline.filter_map(|value| Some(value.as_inline_table()? as &dyn TableLike)))
}

/// Adds a program to a board. `login` is the user name and the password that it needs.
pub(super) fn add_program(
    document: &mut DocumentMut,
    board: &str,
    mut program: Table,
    login: Option<(&str, &str)>,
) -> Result<(), String> {
    if let Some((user, password)) = login {
        program.extend([("username", user), ("password", password)]);
    }
    match find_board(document, board)?
        .entry("program")
        .or_insert_with(|| ArrayOfTables::new().into())
    {
        Item::ArrayOfTables(programs) => {
            program.decor_mut().set_prefix("\n");
            programs.push(program);
        }
        Item::Value(Value::Array(programs)) => push(programs, program.into_inline_table().into()),
        _ => return Err("the programs of this board are not a TOML list".to_owned()),
    }
    Ok(())
}

pub(super) fn find_program<'a>(
    document: &'a mut DocumentMut,
    program: &str,
) -> Option<&'a mut dyn TableLike> {
    for board in boards(document).ok()?.iter_mut() {
        let Some(programs) = board.get_mut("program") else { continue };
        let found = match programs {
            Item::ArrayOfTables(tables) => {
                let mut tables = tables.iter_mut();
                let table = tables.find(|table| text(*table, "name") == Some(program));
                table.map(|table| table as &mut dyn TableLike)
            }
            Item::Value(Value::Array(values)) => {
                let mut tables = values.iter_mut().filter_map(Value::as_inline_table_mut);
                let table = tables.find(|table| text(*table, "name") == Some(program));
                table.map(|table| table as &mut dyn TableLike)
            }
            _ => None,
        };
        if found.is_some() {
            return found;
        }
    }
    None
}

/// Appends a value with the indentation of the last one, so on a new line if that has its own.
pub(super) fn push(values: &mut Array, mut value: Value) {
    let last = values.iter().last().map(|last| last.decor().clone());
    match last {
        Some(decor) => {
            let prefix = decor.prefix().and_then(|prefix| prefix.as_str()).unwrap_or(" ");
            // A comment above the last value is not about the new one.
            let prefix =
                prefix.rsplit_once('\n').map_or(prefix.to_owned(), |(_, end)| format!("\n{end}"));
            let prefix = if prefix.is_empty() { " ".to_owned() } else { prefix };
            value.decor_mut().set_prefix(prefix);
            value.decor_mut().set_suffix("");
            values.push_formatted(value);
        }
        None => values.push(value),
    }
}

/// Changes a value, and keeps the comment behind it.
pub(super) fn set(table: &mut dyn TableLike, key: &str, value: Value) {
    match table.get_mut(key).and_then(Item::as_value_mut) {
        Some(old) => {
            let decor = old.decor().clone();
            *old = value;
            *old.decor_mut() = decor;
        }
        None => drop(table.insert(key, Item::Value(value))),
    }
}

/// A value as the user would type it: a string has no quotes.
pub(super) fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string().trim().to_owned(), str::to_owned)
}

/// Clears the positions that a table and its inner tables had in their document. In another
/// document, they are then written behind the table that comes before them.
pub(super) fn clear_positions(table: &mut Table) {
    table.set_position(None);
    for (_, item) in table.iter_mut() {
        match item {
            Item::Table(table) => clear_positions(table),
            Item::ArrayOfTables(tables) => tables.iter_mut().for_each(clear_positions),
            Item::None | Item::Value(_) => {}
        }
    }
}

/// The section of a board, as text.
pub(super) fn section_of(document: &mut DocumentMut, board: &str) -> Result<String, String> {
    let mut board = find_board(document, board)?.clone();
    clear_positions(&mut board);
    board.decor_mut().set_prefix("");
    let mut boards = ArrayOfTables::new();
    boards.push(board);
    let mut copy = DocumentMut::new();
    copy.insert("board", Item::ArrayOfTables(boards));
    Ok(copy.to_string())
}
