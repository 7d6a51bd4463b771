//! The line editor: what the library's parts do not do as people expect.
//!
//! - What is typed has the terminal's own colour, which can be read on any background.
//! - A menu without entries is none: Enter runs the line.
//! - A hint names the word under way while it is typed; a word that was completed or brought back is over.
//! - What is typed while a command runs waits for its turn, line by line ([`Ahead`]).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crossterm::event::Event;
use parking_lot::Mutex;

use reedline::{
    ColumnarMenu, Completer, CompletionResult, EditMode, Editor, Emacs, FileBackedHistory, Highlighter, Hinter,
    History, HistoryItem, KeyCode, KeyModifiers, Menu, MenuBuilder, MenuEvent, MenuSettings, Painter, PromptEditMode,
    Reedline, ReedlineEvent, ReedlineMenu, ReedlineRawEvent, Span, StyledText, Suggestion, default_emacs_keybindings,
};

use crate::docs::CommandTable;
use crate::history::MAX_LINES;

/// What was typed while a command ran. The terminal edits lines itself then and ends them in its own way; the library takes all
/// that is there at once, runs the first line and would forget the others.
#[derive(Default)]
pub struct Ahead {
    text: Mutex<String>,
    /// The first line has ended; what else comes with it belongs here.
    gathers: AtomicBool,
}

impl Ahead {
    /// The next whole line, without its end, or the beginning of one.
    pub fn take(&self) -> Option<Result<String, String>> {
        self.gathers.store(false, Ordering::Relaxed);
        let mut text = self.text.lock();
        let Some(end) = text.find('\n') else {
            return Some(std::mem::take(&mut *text)).filter(|t| !t.is_empty()).map(Err);
        };
        let rest = text.split_off(end + 1);
        let mut line = std::mem::replace(&mut *text, rest);
        line.pop();
        Some(Ok(line))
    }

    /// The editor shows its line again, so nothing has ended.
    pub fn goes_on(&self) {
        self.gathers.store(false, Ordering::Relaxed);
    }

    /// Takes a key if it came behind the end of a line.
    fn takes(&self, event: &Event) -> bool {
        let Event::Key(key) = event else { return false };
        let gathers = self.gathers.load(Ordering::Relaxed);
        let is_end = key.modifiers == KeyModifiers::CONTROL && key.code == KeyCode::Char('j');
        if !gathers {
            self.gathers.store(is_end, Ordering::Relaxed);
            return false;
        }
        let mut text = self.text.lock();
        match key.code {
            KeyCode::Enter => text.push('\n'),
            _ if is_end => text.push('\n'),
            KeyCode::Char(typed) if !key.modifiers.intersects(KeyModifiers::CONTROL | KeyModifiers::ALT) => {
                text.push(typed)
            }
            KeyCode::Backspace if !text.ends_with('\n') => drop(text.pop()),
            _ => (),
        }
        true
    }
}

/// An editor that completes and hints from `table`, with earlier lines behind the arrow keys.
pub fn editor(table: Arc<CommandTable>, hints: Arc<AtomicBool>, lines: &[String], ahead: Arc<Ahead>) -> Reedline {
    let mut keys = default_emacs_keybindings();
    let menu = ReedlineEvent::Menu("commands".to_owned());
    keys.add_binding(KeyModifiers::NONE, KeyCode::Tab, ReedlineEvent::UntilFound(vec![menu, ReedlineEvent::MenuNext]));
    let types = Arc::new(AtomicBool::new(true));
    let mut editor = Reedline::create()
        .with_highlighter(Box::new(Plain))
        .with_hinter(Box::new(SyntaxHints { table: table.clone(), enabled: hints, types: types.clone() }))
        .with_completer(Box::new(Names(table)))
        .with_menu(ReedlineMenu::EngineCompleter(Box::new(Choice(
            ColumnarMenu::default().with_name("commands").with_marker(""),
        ))))
        .with_quick_completions(true)
        .with_partial_completions(true)
        .with_edit_mode(Box::new(Keys { emacs: Emacs::new(keys), types, ahead }));
    // Without bracketed paste, so that pasted lines run one by one.
    // The history is in memory only: what goes to the file, and what must not, is decided by `history.rs`.
    if let Ok(mut history) = FileBackedHistory::new(MAX_LINES) {
        for line in lines {
            let _ = history.save(HistoryItem::from_command_line(line));
        }
        editor = editor.with_history(Box::new(history));
    }
    editor
}

/// Text without colours.
struct Plain;

impl Highlighter for Plain {
    fn highlight(&self, line: &str, _: usize) -> StyledText {
        let mut text = StyledText::new();
        text.push((Default::default(), line.to_owned()));
        text
    }
}

/// The keys of Emacs, and whether the last one typed or deleted something.
struct Keys {
    emacs: Emacs,
    types: Arc<AtomicBool>,
    ahead: Arc<Ahead>,
}

impl EditMode for Keys {
    fn parse_event(&mut self, event: ReedlineRawEvent) -> ReedlineEvent {
        let event = Event::from(event);
        if self.ahead.takes(&event) {
            return ReedlineEvent::None;
        }
        let Ok(event) = ReedlineRawEvent::try_from(event) else { return ReedlineEvent::None };
        let event = self.emacs.parse_event(event);
        match &event {
            ReedlineEvent::None | ReedlineEvent::Resize(..) | ReedlineEvent::Mouse { .. } => (),
            other => self.types.store(matches!(other, ReedlineEvent::Edit(_)), Ordering::Relaxed),
        }
        event
    }

    fn edit_mode(&self) -> PromptEditMode {
        self.emacs.edit_mode()
    }
}

/// The syntax of the command behind the cursor, in grey.
struct SyntaxHints {
    table: Arc<CommandTable>,
    enabled: Arc<AtomicBool>,
    types: Arc<AtomicBool>,
}

impl Hinter for SyntaxHints {
    fn handle(&mut self, line: &str, _: usize, _: &dyn History, use_ansi_coloring: bool, _: &str) -> String {
        if !self.enabled.load(Ordering::Relaxed) {
            return String::new();
        }
        let has_gap = line.ends_with(char::is_whitespace);
        let hint = match has_gap || self.types.load(Ordering::Relaxed) {
            true => self.table.hint(line.as_bytes()),
            false => self.table.hint(format!("{line} ").as_bytes()),
        };
        let Some(hint) = hint.filter(|hint| !hint.is_empty()) else {
            return String::new();
        };
        let gap = if has_gap { "" } else { " " };
        if use_ansi_coloring { format!("\x1b[90m{gap}{hint}\x1b[0m") } else { format!("{gap}{hint}") }
    }

    /// A hint describes arguments; it is not text to be inserted.
    fn complete_hint(&self) -> String {
        String::new()
    }

    fn next_hint_token(&self) -> String {
        String::new()
    }
}

/// Completes names of commands, and topics of `help`.
struct Names(Arc<CommandTable>);

impl Completer for Names {
    fn complete(&mut self, line: &str, pos: usize) -> CompletionResult {
        let names = line.get(..pos).map_or_default(|typed| self.0.completions(typed));
        let suggestion =
            |value| Suggestion { value, span: Span::new(0, pos), append_whitespace: true, ..Suggestion::default() };
        CompletionResult::fresh(Vec::from_iter(names.into_iter().map(suggestion)))
    }
}

/// A menu that is there only while there is something to choose.
struct Choice(ColumnarMenu);

impl Menu for Choice {
    fn is_active(&self) -> bool {
        self.0.is_active() && !self.0.get_values().is_empty()
    }

    fn set_active(&mut self, active: bool) {
        self.0.set_active(active);
    }

    fn clear_input(&mut self) {
        self.0.clear_input();
    }

    fn reset_position(&mut self) {
        self.0.reset_position();
    }

    fn settings(&self) -> &MenuSettings {
        self.0.settings()
    }

    fn menu_event(&mut self, event: MenuEvent) {
        self.0.menu_event(event);
    }

    fn can_quick_complete(&self) -> bool {
        self.0.can_quick_complete()
    }

    fn can_partially_complete(&mut self, updated: bool, editor: &mut Editor, completer: &mut dyn Completer) -> bool {
        self.0.can_partially_complete(updated, editor, completer)
    }

    fn update_values(&mut self, editor: &mut Editor, completer: &mut dyn Completer) {
        self.0.update_values(editor, completer);
    }

    fn update_working_details(&mut self, editor: &mut Editor, completer: &mut dyn Completer, painter: &Painter) {
        self.0.update_working_details(editor, completer, painter);
    }

    fn replace_in_buffer(&self, editor: &mut Editor) {
        self.0.replace_in_buffer(editor);
    }

    fn menu_required_lines(&self, terminal_columns: u16) -> u16 {
        self.0.menu_required_lines(terminal_columns)
    }

    fn menu_string(&self, available_lines: u16, use_ansi_coloring: bool) -> String {
        self.0.menu_string(available_lines, use_ansi_coloring)
    }

    fn min_rows(&self) -> u16 {
        self.0.min_rows()
    }

    fn get_values(&self) -> &[Suggestion] {
        self.0.get_values()
    }

    fn set_cursor_pos(&mut self, pos: (u16, u16)) {
        self.0.set_cursor_pos(pos);
    }
}
