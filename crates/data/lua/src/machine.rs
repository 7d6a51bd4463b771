//! The interpreter's loop. What is rare or long stands in `slow.rs`.

use crate::closures::NATIVE;
use crate::code::{Capture, Instruction, Op, unpack_size};
use crate::image::Event;
use crate::library::{self, NEXT};
use crate::number;
use crate::run::{Run, Thrown, WINDOW, current, find};
use crate::table::NONE;
use crate::value::Value;

/// The access that every instruction makes, to code and to constants.
#[inline(always)]
fn at<T: Copy>(slice: &[T], index: usize) -> T {
    slice[index]
}

/// The registers of the function under way.
#[inline(always)]
fn window(stack: &mut [Value], base: usize) -> &mut [Value; WINDOW] {
    match stack.get_mut(base..).and_then(|rest| rest.first_chunk_mut()) {
        Some(window) => window,
        None => no_window(),
    }
}

#[cold]
fn no_window() -> ! {
    unreachable!("the stack always has a window above the current base")
}

/// `floor`, which without SSE 4.1 would be a call. Adding and taking away a number this large rounds to a whole one.
#[inline(always)]
fn floor(number: f64) -> f64 {
    const ROUNDER: f64 = 6_755_399_441_055_744.0;
    if number.abs() < 2_251_799_813_685_248.0 {
        let rounded = (number + ROUNDER) - ROUNDER;
        let above = if rounded > number { 1.0 } else { 0.0 };
        (rounded - above).copysign(number)
    } else {
        number.floor()
    }
}

#[inline(always)]
pub fn modulo(x: f64, y: f64) -> f64 {
    x - floor(x / y) * y
}

#[inline(always)]
fn jump(code: &[Instruction], pc: usize) -> usize {
    (pc as isize + 1 + at(code, pc).distance()) as usize
}

impl Run<'_> {
    /// Runs the current frame until the one that the machine was started for returns.
    pub fn execute(&mut self) -> Result<(), Thrown> {
        let frame = current(&self.frames);
        let mut function = self.function(frame.function);
        let mut code = &function.code[..];
        let mut constants = &function.constants[..];
        let mut pc = self.pc as usize;
        let mut base = frame.base as usize;
        let mut upvalues = frame.upvalues as usize;
        let mut regs = window(&mut self.stack, base);

        /// Takes up the frame that is current now.
        macro_rules! reload {
            () => {
                let frame = current(&self.frames);
                function = find(self.script, &self.dynamic, frame.function);
                code = &function.code[..];
                constants = &function.constants[..];
                pc = frame.pc as usize;
                base = frame.base as usize;
                upvalues = frame.upvalues as usize;
                regs = window(&mut self.stack, base);
            };
        }
        /// Something outside the loop, which may move the stack and needs to know where we are.
        macro_rules! outside {
            ($call:expr) => {{
                self.pc = pc as u32;
                let result = $call;
                // The collector may have moved them.
                upvalues = current(&self.frames).upvalues as usize;
                regs = window(&mut self.stack, base);
                result
            }};
        }
        macro_rules! arithmetic {
            ($i:ident, $right:expr, $operation:expr) => {{
                let (x, y) = (regs[$i.b as usize], $right);
                if x.is_number() && y.is_number() {
                    let operation: fn(f64, f64) -> f64 = $operation;
                    regs[$i.a as usize] = Value::number(operation(x.as_f64(), y.as_f64()));
                } else {
                    let value = outside!(self.arithmetic($i.op, x, y))?;
                    regs[$i.a as usize] = value;
                }
            }};
        }
        macro_rules! branch {
            ($taken:expr) => {
                pc = if $taken { jump(code, pc) } else { pc + 1 }
            };
        }
        macro_rules! compare_constant {
            ($i:ident, $operation:expr, $swapped:expr, $or_equal:expr) => {{
                let (x, y) = (regs[$i.a as usize], at(constants, $i.b as usize));
                let outcome = if x.is_number() {
                    let operation: fn(&f64, &f64) -> bool = $operation;
                    operation(&x.as_f64(), &y.as_f64())
                } else {
                    let (x, y) = if $swapped { (y, x) } else { (x, y) };
                    outside!(self.compare(x, y, $or_equal))?
                };
                branch!(outcome == ($i.c != 0));
            }};
        }
        /// R[a] = object[key] for a constant string.
        macro_rules! field {
            ($i:ident, $object:ident, $key:ident) => {
                let handle = match $object.as_table() {
                    None if $object.is_string() && self.string_metatable.is_none() => Some(self.string_library),
                    handle => handle,
                };
                if let Some(handle) = handle {
                    let table = self.tables.get(handle);
                    let value = table.get_string($key, &self.strings);
                    if !value.is_nil() || table.metatable == NONE {
                        regs[$i.a as usize] = value;
                        continue;
                    }
                    let event = self.image.events[Event::Index as usize];
                    if let Some(value) = self.tables.inherited(table.metatable, event, $key, &self.strings) {
                        regs[$i.a as usize] = value;
                        continue;
                    }
                }
                let value = outside!(self.index($object, $key))?;
                regs[$i.a as usize] = value;
            };
        }
        macro_rules! count {
            () => {
                self.budget -= 1;
                if self.budget == 0 {
                    outside!(self.spent())?;
                }
            };
        }
        macro_rules! collect_if_heavy {
            () => {
                if self.tables.young.bytes + self.strings.young_bytes() + self.closures.bytes() > self.threshold {
                    outside!(self.collect())?;
                }
            };
        }
        /// Leaves the frame; its results lie from `slot` on already and are `count`.
        macro_rules! leave {
            ($slot:expr, $count:expr) => {{
                let (slot, count) = ($slot, $count);
                let left = self.frames.pop().unwrap_or_default();
                let wanted = left.wanted as usize;
                if wanted == 0 {
                    self.top = slot + count;
                } else {
                    for missing in count + 1..wanted {
                        self.stack[slot + missing - 1] = Value::NIL;
                    }
                }
                if left.entry {
                    return Ok(());
                }
                reload!();
            }};
        }

        loop {
            let i = at(code, pc);
            pc += 1;
            match i.op {
                Op::Move => regs[i.a as usize] = regs[i.b as usize],
                Op::Constant => regs[i.a as usize] = at(constants, i.wide() as usize),
                Op::Nil => regs[i.a as usize..=i.b as usize].fill(Value::NIL),
                Op::Boolean => regs[i.a as usize] = Value::boolean(i.b != 0),
                Op::Upvalue => {
                    regs[i.a as usize] = self.closures.upvalue(upvalues + i.b as usize);
                }
                Op::UpvalueCell => {
                    let cell = self.closures.upvalue(upvalues + i.b as usize);
                    regs[i.a as usize] = self.closures.cell(cell);
                }
                Op::SetUpvalueCell => {
                    let cell = self.closures.upvalue(upvalues + i.b as usize);
                    self.closures.set_cell(cell, regs[i.a as usize]);
                }
                Op::NewCell => regs[i.a as usize] = self.closures.make_cell(regs[i.a as usize]),
                Op::Cell => regs[i.a as usize] = self.closures.cell(regs[i.b as usize]),
                Op::SetCell => self.closures.set_cell(regs[i.b as usize], regs[i.a as usize]),
                Op::Global => {
                    let key = at(constants, i.wide() as usize);
                    let environment = current(&self.frames).environment;
                    let table = self.tables.get(environment);
                    let value = table.get_string(key, &self.strings);
                    if !value.is_nil() || table.metatable == NONE {
                        regs[i.a as usize] = value;
                    } else {
                        let value = outside!(self.index(Value::table(environment), key))?;
                        regs[i.a as usize] = value;
                    }
                }
                Op::SetGlobal => {
                    let key = at(constants, i.wide() as usize);
                    let value = regs[i.a as usize];
                    let environment = current(&self.frames).environment;
                    outside!(self.set_index(Value::table(environment), key, value))?;
                    collect_if_heavy!();
                }
                Op::FarConstant | Op::FarGlobal | Op::SetFarGlobal => {
                    let constant = at(constants, at(code, pc).distance() as usize);
                    pc += 1;
                    let globals = Value::table(current(&self.frames).environment);
                    match i.op {
                        Op::FarConstant => regs[i.a as usize] = constant,
                        Op::FarGlobal => {
                            let value = outside!(self.index(globals, constant))?;
                            regs[i.a as usize] = value;
                        }
                        _ => {
                            let value = regs[i.a as usize];
                            outside!(self.set_index(globals, constant, value))?;
                            collect_if_heavy!();
                        }
                    }
                }
                Op::Variable => regs[i.a as usize] = self.variables[i.b as usize & 3],
                Op::Index => {
                    let (object, key) = (regs[i.b as usize], regs[i.c as usize]);
                    if let Some(handle) = object.as_table() {
                        let table = self.tables.get(handle);
                        let value = if key.is_number() {
                            table.get_number(key.as_f64(), &self.strings)
                        } else {
                            table.get(key, &self.strings)
                        };
                        if !value.is_nil() || table.metatable == NONE {
                            regs[i.a as usize] = value;
                            continue;
                        }
                    }
                    let value = outside!(self.index(object, key))?;
                    regs[i.a as usize] = value;
                }
                Op::Field => {
                    let (object, key) = (regs[i.b as usize], at(constants, i.c as usize));
                    field!(i, object, key);
                }
                Op::Element => {
                    let object = regs[i.b as usize];
                    if let Some(handle) = object.as_table()
                        && let Some(&value) = self.tables.get(handle).array().get(i.c as usize - 1)
                        && !value.is_nil()
                    {
                        regs[i.a as usize] = value;
                    } else {
                        let value = outside!(self.index(object, Value::number(f64::from(i.c))))?;
                        regs[i.a as usize] = value;
                    }
                }
                Op::SetIndex => {
                    let (object, key, value) = (regs[i.a as usize], regs[i.b as usize], regs[i.c as usize]);
                    if let Some(handle) = object.as_table()
                        && let Some(table) = self.tables.get_mut(handle)
                    {
                        let done = if key.is_number() {
                            table.replace_number(key.as_f64(), value)
                        } else {
                            key.is_string() && table.replace_string(key, value, &self.strings)
                        };
                        if done {
                            continue;
                        }
                    }
                    outside!(self.set_index(object, key, value))?;
                    collect_if_heavy!();
                }
                Op::SetField => {
                    let (object, key, value) = (regs[i.a as usize], at(constants, i.b as usize), regs[i.c as usize]);
                    if let Some(handle) = object.as_table()
                        && let Some(table) = self.tables.get_mut(handle)
                        && table.replace_string(key, value, &self.strings)
                    {
                        continue;
                    }
                    outside!(self.set_index(object, key, value))?;
                    collect_if_heavy!();
                }
                Op::Method => {
                    let (object, key) = (regs[i.b as usize], at(constants, i.c as usize));
                    regs[i.a.wrapping_add(1) as usize] = object;
                    field!(i, object, key);
                }
                Op::Table => {
                    regs[i.a as usize] = Value::table(self.tables.make(unpack_size(i.b), unpack_size(i.c)));
                    collect_if_heavy!();
                }
                Op::SetList => {
                    let first = at(code, pc).distance() as usize;
                    pc += 1;
                    let start = base + i.a as usize + 1;
                    let count = if i.b == 0 { self.top - start } else { i.b as usize };
                    outside!(self.set_list(start, count, first));
                    collect_if_heavy!();
                }
                Op::Add => arithmetic!(i, regs[i.c as usize], |x, y| x + y),
                Op::Subtract => arithmetic!(i, regs[i.c as usize], |x, y| x - y),
                Op::Multiply => arithmetic!(i, regs[i.c as usize], |x, y| x * y),
                Op::Divide => arithmetic!(i, regs[i.c as usize], |x, y| x / y),
                Op::Modulo => arithmetic!(i, regs[i.c as usize], modulo),
                Op::Power => arithmetic!(i, regs[i.c as usize], f64::powf),
                Op::AddConstant => arithmetic!(i, at(constants, i.c as usize), |x, y| x + y),
                Op::SubtractConstant => arithmetic!(i, at(constants, i.c as usize), |x, y| x - y),
                Op::MultiplyConstant => arithmetic!(i, at(constants, i.c as usize), |x, y| x * y),
                Op::DivideConstant => arithmetic!(i, at(constants, i.c as usize), |x, y| x / y),
                Op::ModuloConstant => arithmetic!(i, at(constants, i.c as usize), modulo),
                Op::PowerConstant => arithmetic!(i, at(constants, i.c as usize), f64::powf),
                Op::Negate => {
                    let x = regs[i.b as usize];
                    if x.is_number() {
                        regs[i.a as usize] = Value::number(-x.as_f64());
                    } else {
                        let value = outside!(self.arithmetic(i.op, x, x))?;
                        regs[i.a as usize] = value;
                    }
                }
                Op::Not => regs[i.a as usize] = Value::boolean(regs[i.b as usize].is_falsy()),
                Op::Length => {
                    let object = regs[i.b as usize];
                    let length = if let Some(handle) = object.as_table() {
                        self.tables.get(handle).length(&self.strings)
                    } else if object.is_string() {
                        self.strings.len(object)
                    } else {
                        self.pc = pc as u32;
                        return Err(self.operand_error("get length of", object, 0));
                    };
                    regs[i.a as usize] = Value::number(length as f64);
                }
                Op::Concat => {
                    let start = self.strings.begin();
                    let mut plain = true;
                    for &value in &regs[i.b as usize..=i.c as usize] {
                        if value.is_string() && self.strings.begin() <= self.memory_limit {
                            self.strings.push_string(value);
                        } else if value.is_number() {
                            number::write(self.strings.buffer(), value.as_f64());
                        } else {
                            plain = false;
                            break;
                        }
                    }
                    if plain {
                        regs[i.a as usize] = self.strings.finish(start);
                    } else {
                        self.strings.buffer().truncate(start);
                        let (from, to) = (base + i.b as usize, base + i.c as usize);
                        let value = outside!(self.concat(from, to))?;
                        regs[i.a as usize] = value;
                    }
                    collect_if_heavy!();
                }
                Op::Jump => pc = (pc as isize + i.distance()) as usize,
                Op::Loop => {
                    pc = (pc as isize + i.distance()) as usize;
                    count!();
                }
                Op::JumpIf => {
                    if !regs[i.a as usize].is_falsy() {
                        pc = (pc as isize + i.offset()) as usize;
                    }
                }
                Op::JumpUnless => {
                    if regs[i.a as usize].is_falsy() {
                        pc = (pc as isize + i.offset()) as usize;
                    }
                }
                Op::Equal => {
                    let (x, y) = (regs[i.a as usize], regs[i.b as usize]);
                    let outcome = if x.is_number() && y.is_number() {
                        x.as_f64() == y.as_f64()
                    } else {
                        x == y || outside!(self.equal(x, y))?
                    };
                    branch!(outcome == (i.c != 0));
                }
                Op::EqualConstant => {
                    let (x, y) = (regs[i.a as usize], at(constants, i.b as usize));
                    let outcome = if x.is_number() && y.is_number() {
                        x.as_f64() == y.as_f64()
                    } else {
                        x == y || (y.is_string() && self.strings.same(x, y))
                    };
                    branch!(outcome == (i.c != 0));
                }
                Op::Less => {
                    let (x, y) = (regs[i.a as usize], regs[i.b as usize]);
                    let outcome = if x.is_number() && y.is_number() {
                        x.as_f64() < y.as_f64()
                    } else {
                        outside!(self.compare(x, y, false))?
                    };
                    branch!(outcome == (i.c != 0));
                }
                Op::LessEqual => {
                    let (x, y) = (regs[i.a as usize], regs[i.b as usize]);
                    let outcome = if x.is_number() && y.is_number() {
                        x.as_f64() <= y.as_f64()
                    } else {
                        outside!(self.compare(x, y, true))?
                    };
                    branch!(outcome == (i.c != 0));
                }
                Op::LessConstant => compare_constant!(i, f64::lt, false, false),
                Op::LessEqualConstant => compare_constant!(i, f64::le, false, true),
                Op::GreaterConstant => compare_constant!(i, f64::gt, true, false),
                Op::GreaterEqualConstant => compare_constant!(i, f64::ge, true, true),
                Op::Call => {
                    let slot = base + i.a as usize;
                    let count = if i.b == 0 { self.top - slot - 1 } else { i.b as usize - 1 };
                    self.pc = pc as u32;
                    if let Some(handle) = regs[i.a as usize].as_closure() {
                        let closure = self.closures.get(handle);
                        if closure.function < NATIVE {
                            function = self.function(closure.function);
                            base = self.push_frame(slot, count, i.c, closure, function)?;
                            code = &function.code[..];
                            constants = &function.constants[..];
                            pc = 0;
                            upvalues = closure.upvalues as usize;
                            regs = window(&mut self.stack, base);
                            count!();
                            continue;
                        }
                    }
                    match self.enter(slot, count, i.c)? {
                        None => {
                            reload!();
                            count!();
                        }
                        Some(results) => {
                            if i.c == 0 {
                                self.top = slot + results;
                            } else {
                                for missing in results + 1..i.c as usize {
                                    self.stack[slot + missing - 1] = Value::NIL;
                                }
                            }
                            // The function may have collected garbage.
                            upvalues = current(&self.frames).upvalues as usize;
                            regs = window(&mut self.stack, base);
                            collect_if_heavy!();
                        }
                    }
                }
                Op::TailCall => {
                    let slot = base + i.a as usize;
                    let count = if i.b == 0 { self.top - slot - 1 } else { i.b as usize - 1 };
                    self.pc = pc as u32;
                    self.budget -= 1;
                    if self.budget == 0 {
                        self.spent()?;
                    }
                    if let Some(results) = self.tail_call(slot, count)? {
                        // A native function; the return that follows hands its results on.
                        self.top = slot + results;
                        upvalues = current(&self.frames).upvalues as usize;
                        regs = window(&mut self.stack, base);
                    } else {
                        reload!();
                    }
                }
                Op::Return => {
                    let from = base + i.a as usize;
                    let count = if i.b == 0 { self.top - from } else { i.b as usize - 1 };
                    let slot = current(&self.frames).slot as usize;
                    self.stack.copy_within(from..from + count, slot);
                    leave!(slot, count);
                }
                Op::ReturnOne => {
                    let value = regs[i.a as usize];
                    let slot = current(&self.frames).slot as usize;
                    self.stack[slot] = value;
                    leave!(slot, 1);
                }
                Op::ReturnNone => {
                    let slot = current(&self.frames).slot as usize;
                    leave!(slot, 0);
                }
                Op::ForPrepare => {
                    let a = i.a as usize;
                    if !(regs[a].is_number() && regs[a + 1].is_number() && regs[a + 2].is_number()) {
                        outside!(self.prepare_loop(base + a))?;
                    }
                    let (start, limit, step) = (regs[a].as_f64(), regs[a + 1].as_f64(), regs[a + 2].as_f64());
                    if if step > 0.0 { start <= limit } else { limit <= start } {
                        regs[a + 3] = regs[a];
                    } else {
                        pc = (pc as isize + i.offset()) as usize;
                    }
                }
                Op::ForLoop => {
                    let a = i.a as usize;
                    let (limit, step) = (regs[a + 1].as_f64(), regs[a + 2].as_f64());
                    let next = regs[a].as_f64() + step;
                    if if step > 0.0 { next <= limit } else { limit <= next } {
                        regs[a] = Value::number(next);
                        regs[a + 3] = Value::number(next);
                        pc = (pc as isize + i.offset()) as usize;
                        count!();
                    }
                }
                Op::ForEach => {
                    let a = i.a as usize;
                    let (iterator, state, control) = (regs[a], regs[a + 1], regs[a + 2]);
                    if iterator == library::known(NEXT)
                        && let Some(handle) = state.as_table()
                        && let Ok(pair) = self.tables.get(handle).next(control, &self.strings)
                    {
                        let (key, value) = pair.unwrap_or((Value::NIL, Value::NIL));
                        regs[a + 3] = key;
                        regs[a + 4] = value;
                        for more in 2..i.c as usize {
                            regs[a + 3 + more] = Value::NIL;
                        }
                    } else {
                        (regs[a + 3], regs[a + 4], regs[a + 5]) = (iterator, state, control);
                        outside!(self.call_iterator(base + a + 3, i.c as usize))?;
                    }
                    if regs[a + 3].is_nil() {
                        pc += 1;
                    } else {
                        regs[a + 2] = regs[a + 3];
                        pc = jump(code, pc);
                        count!();
                    }
                }
                Op::Closure => {
                    let child = function.children[i.wide() as usize];
                    let closure = self.closures.make(child, current(&self.frames).environment);
                    regs[i.a as usize] = Value::closure(closure);
                    for capture in &find(self.script, &self.dynamic, child).captures {
                        let value = match *capture {
                            Capture::Register(register) => regs[register as usize],
                            Capture::Upvalue(index) => self.closures.upvalue(upvalues + index as usize),
                        };
                        self.closures.capture(closure, value);
                    }
                    collect_if_heavy!();
                }
                Op::Line => outside!(self.reach(i.distance() as u32))?,
                Op::ArgumentTable => {
                    let to = base + i.a as usize;
                    outside!(self.make_argument_table(to));
                }
                Op::Arguments => {
                    let to = base + i.a as usize;
                    outside!(self.spread_arguments(to, i.b as usize));
                }
            }
        }
    }
}
