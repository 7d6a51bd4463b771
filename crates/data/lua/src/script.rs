//! A compiled script: a small value of its own beside the image that it was compiled for.
//!
//! It holds its functions and those of its constants that the image does not have. Nothing in it ever changes, so
//! threads run the same one at the same time, and a cache may hold many.

use std::cell::OnceCell;
use std::collections::HashMap;

use crate::code::Function;
use crate::compiler::{self, Target};
use crate::errors::SyntaxError;
use crate::image::Image;
use crate::lexer::Interner;
use crate::strings::FrozenTexts;
use crate::value::Value;

#[derive(Debug)]
pub struct Script {
    pub(crate) texts: FrozenTexts,
    pub(crate) functions: Box<[Function]>,
    pub(crate) main: u32,
    /// How many strings the image has: a script of one image means nothing to another.
    pub(crate) image_strings: u32,
}

impl Script {
    /// Compiles a text. Messages call it `name`, as it is given.
    pub fn compile(image: &Image, text: &[u8], name: &[u8]) -> Result<Self, SyntaxError> {
        Self::compile_as(image, text, name, false)
    }

    fn compile_as(image: &Image, text: &[u8], name: &[u8], is_debugged: bool) -> Result<Self, SyntaxError> {
        let (texts, index) = (FrozenTexts::default(), HashMap::new());
        let mut making = Making { image, texts, index, functions: Vec::new(), is_debugged };
        let main = compiler::compile(text, name, &mut making)?;
        let Making { mut texts, functions, .. } = making;
        texts.shrink();
        let image_strings = image.strings.len() as u32;
        Ok(Script { texts, functions: functions.into(), main, image_strings })
    }

    /// The same for a debugger ([`Host::line`](crate::Host::line)); it runs slower.
    pub fn compile_to_debug(image: &Image, text: &[u8], name: &[u8]) -> Result<Self, SyntaxError> {
        Self::compile_as(image, text, name, true)
    }

    /// What it takes in memory.
    pub fn bytes(&self) -> usize {
        size_of::<Script>() + self.texts.memory() + self.functions.iter().map(Function::bytes).sum::<usize>()
    }
}

/// A script while it is compiled.
struct Making<'i> {
    image: &'i Image,
    texts: FrozenTexts,
    index: HashMap<Box<[u8]>, Value>,
    functions: Vec<Function>,
    is_debugged: bool,
}

impl Interner for Making<'_> {
    fn intern(&mut self, text: &[u8]) -> Value {
        if let Some(value) = self.image.strings.find(text).or_else(|| self.index.get(text).copied()) {
            return value;
        }
        let value = self.texts.add(text, self.image.strings.len());
        self.index.insert(text.into(), value);
        value
    }
}

impl Target for Making<'_> {
    fn add(&mut self, function: Function) -> u32 {
        self.functions.push(function);
        self.functions.len() as u32 - 1
    }

    fn frozen_global(&self, name: Value, at_top: bool) -> Option<Value> {
        if self.image.is_open {
            return None;
        }
        let value = self.image.global_at(name);
        match self.image.at_top {
            Some((library, other)) if at_top && value.as_table() == Some(library) => Some(Value::table(other)),
            _ => Some(value).filter(|value| !value.is_nil()),
        }
    }

    fn frozen_field(&self, table: Value, key: Value) -> Option<Value> {
        Some(self.image.field_at(table.as_table()?, key)).filter(|value| !value.is_nil())
    }

    fn is_debugged(&self) -> bool {
        self.is_debugged
    }

    fn run_variable(&self, name: Value) -> Option<u8> {
        self.image.variable(name)
    }
}

/// Functions compiled while a run is under way (`loadstring`). Each keeps its place for as long as the shelf lasts,
/// which lets the machine hold on to its code without counting references.
#[derive(Default)]
pub struct Shelf {
    function: OnceCell<Function>,
    next: OnceCell<Box<Shelf>>,
}

impl Shelf {
    /// Keeps a function; `last` is where the one before was put.
    pub fn keep(&self, function: Function) -> (&Function, &Shelf) {
        let kept = self.function.get_or_init(|| function);
        (kept, self.next.get_or_init(Box::default))
    }

    /// Drops the functions that have no new number, and gives the others theirs; those of the script come `before` them.
    pub fn tidy(&mut self, numbers: &[Option<u32>], before: usize) {
        let mut rest = std::mem::take(self);
        let mut place = &*self;
        for number in numbers {
            let function = rest.function.take();
            rest = rest.next.take().map_or_else(Shelf::default, |next| *next);
            let Some(mut function) = function.filter(|_| number.is_some()) else { continue };
            for child in &mut function.children {
                if let Some(&Some(number)) = numbers.get((*child as usize).wrapping_sub(before)) {
                    *child = number;
                }
            }
            place = place.keep(function).1;
        }
    }

    /// What lies here already, and where the next one is.
    pub fn first(&self) -> Option<(&Function, &Shelf)> {
        Some((self.function.get()?, self.next.get()?))
    }
}

impl Clone for Shelf {
    /// In a loop, because recursion would overflow the stack on a long shelf.
    fn clone(&self) -> Self {
        let copy = Shelf::default();
        let (mut from, mut to) = (self, &copy);
        while let Some((function, next)) = from.first() {
            (from, to) = (next, to.keep(function.clone()).1);
        }
        copy
    }
}

impl Drop for Shelf {
    /// One after the other instead of one inside the other, which a long shelf would not survive.
    fn drop(&mut self) {
        let mut next = self.next.take();
        while let Some(mut shelf) = next {
            next = shelf.next.take();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::image::Globals;
    use crate::strings::hash;

    /// A name that a table cannot tell from this one without reading both.
    fn twin(name: &str) -> String {
        let mark = |name: &str| Value::string(0, hash(name.as_bytes()));
        (0..).map(|n| format!("name{n}")).find(|other| mark(other) == mark(name)).unwrap()
    }

    #[test]
    fn a_name_may_have_the_hash_of_one_in_the_image() {
        let image = Image::new(Globals::Frozen, &[]);
        for text in [format!("return {}", twin("string")), format!("return string.{}", twin("format"))] {
            assert!(Script::compile(&image, text.as_bytes(), b"script").is_ok(), "{text}");
        }
    }
}
