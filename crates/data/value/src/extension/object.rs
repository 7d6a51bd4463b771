//! The trait that a data type implements, and the box that holds any of them.

use std::any::Any;
use std::fmt::Debug;
use std::task::{Context, Waker};

use structures::defrag::Defrag;
use structures::packed::size_class;
use structures::undo::Record;

use super::{Invalid, Parts, Pending, Reader, Sink, Subject, ValueType, Writer};
use crate::digest::Digest;

/// A value of a type that has a descriptor.
///
/// A snapshot encodes a clone, and a script keeps one for its rollback. So `clone` must share the structure instead of copying it,
/// and a change after a clone must copy only what it touches.
pub trait DataType: Clone + Debug + Send + Sync + 'static {
    /// The type's descriptor.
    fn descriptor() -> &'static ValueType;

    /// The bytes that it has allocated, without `size_of::<Self>()`. O(1).
    fn memory(&self) -> usize;

    /// The number of its elements. O(1).
    fn elements(&self) -> usize;

    /// Writes its fields.
    fn save(&self, out: &mut Writer<'_>) -> impl Future<Output = ()> + Send;

    /// Reads what [`DataType::save`] has written, and validates all of it.
    fn load(input: &mut Reader) -> impl Future<Output = Result<Self, Invalid>> + Send;

    /// Does one step of active defragmentation.
    fn defrag(&mut self, defrag: &mut Defrag<'_>);

    /// Whether it is an empty collection, which the keyspace does not store.
    fn is_void(&self) -> bool {
        false
    }

    /// Roughly the allocations to free. Values above a few dozen are freed on a background thread.
    fn free_effort(&self) -> usize {
        1 + DataType::memory(self) / 1024
    }

    /// Roughly the allocations or elements that saving it visits.
    fn write_effort(&self) -> usize {
        DataType::free_effort(self)
    }

    /// Reports the size of each element, for the statistics of `redis-check-rdb`.
    fn sizes(&self, report: &mut dyn FnMut(usize)) {
        report(DataType::memory(self));
    }

    /// Adds it to a `DEBUG DIGEST`. By default that is the digest of its saved fields.
    fn digest(&self, digest: &mut Digest) {
        digest.mix(Self::descriptor().name.as_bytes());
        let mut out = Writer::new(Subject::stored(b""), digest);
        let saved = std::pin::pin!(DataType::save(self, &mut out)).poll(&mut Context::from_waker(Waker::noop()));
        assert!(saved.is_ready(), "a save pauses only in its writer");
    }

    /// Whether a replica that got the same commands may hold `other`, although its digest differs. Redis replicates some writes
    /// with their input, not with their result.
    fn resembles(&self, _other: &Extension) -> bool {
        false
    }

    /// Its own undo log, if that is cheaper than a clone.
    fn recorder(&mut self) -> Option<&mut dyn Record> {
        None
    }

    /// Reports the keys of its database that it links to. A command with `Traits::FOLLOWS_LINKS` may use them too. O(links).
    fn links(&self, _report: &mut dyn FnMut(&[u8])) {}

    /// A key that links to this value was renamed: replaces the links to its old name.
    fn relink(&mut self, _from: &[u8], _to: &[u8]) {}

    /// Drops its links, because it is the result of `COPY` or `MOVE`.
    fn unlink(&mut self) {}

    /// Reports the terms under which `Context::indexed_keys` finds it. It is called after every change.
    fn terms(&self, _report: &mut dyn FnMut(&[u8])) {}
}

impl Sink for Digest {
    fn unsigned(&mut self, number: u64) {
        self.mix(&number.to_be_bytes());
    }

    fn double(&mut self, number: f64) {
        self.mix(&number.to_be_bytes());
    }

    fn string(&mut self, bytes: &[u8], _: bool) {
        self.mix(bytes);
    }

    fn long_string<'a>(&'a mut self, parts: &'a [&'a [u8]]) -> Pending<'a> {
        self.mix_parts(parts);
        Box::pin(async {})
    }

    fn produced_string<'a>(&'a mut self, parts: &'a mut dyn Parts) -> Pending<'a> {
        self.mix_produced(parts);
        Box::pin(async {})
    }

    fn pause(&mut self) -> Option<Pending<'_>> {
        None
    }
}

/// Declares the object-safe form of [`DataType`], and forwards its methods from [`Extension`].
macro_rules! forward {
    (
        $(fn $read:ident(&self $(, $a:ident: $at:ty)*) $(-> $r:ty)?;)* --
        $(fn $write:ident(&mut self $(, $b:ident: $bt:ty)*) $(-> $w:ty)?;)*
    ) => {
        trait Object: Any + Debug + Send + Sync {
            fn descriptor(&self) -> &'static ValueType;
            fn duplicate(&self) -> Box<dyn Object>;
            fn footprint(&self) -> usize;
            fn relocate(self: Box<Self>, defrag: &mut Defrag<'_>) -> Box<dyn Object>;
            fn save<'a>(&'a self, out: &'a mut Writer<'_>) -> Pending<'a>;
            $(fn $read(&self $(, $a: $at)*) $(-> $r)?;)*
            $(fn $write(&mut self $(, $b: $bt)*) $(-> $w)?;)*
        }

        impl<T: DataType> Object for T {
            fn descriptor(&self) -> &'static ValueType {
                <T as DataType>::descriptor()
            }
            fn duplicate(&self) -> Box<dyn Object> {
                Box::new(self.clone())
            }
            fn relocate(mut self: Box<Self>, defrag: &mut Defrag<'_>) -> Box<dyn Object> {
                defrag.boxed(&mut self);
                self
            }
            fn footprint(&self) -> usize {
                size_class(size_of::<T>()) + DataType::memory(self)
            }
            fn save<'a>(&'a self, out: &'a mut Writer<'_>) -> Pending<'a> {
                Box::pin(DataType::save(self, out))
            }
            $(fn $read(&self $(, $a: $at)*) $(-> $r)? { DataType::$read(self $(, $a)*) })*
            $(fn $write(&mut self $(, $b: $bt)*) $(-> $w)? { DataType::$write(self $(, $b)*) })*
        }

        impl Extension {
            $(
                #[doc = concat!("See [`DataType::", stringify!($read), "`].")]
                pub fn $read(&self $(, $a: $at)*) $(-> $r)? { self.object().$read($($a),*) }
            )*
            $(
                #[doc = concat!("See [`DataType::", stringify!($write), "`].")]
                pub fn $write(&mut self $(, $b: $bt)*) $(-> $w)? { self.object_mut().$write($($b),*) }
            )*
        }
    };
}

forward! {
    fn elements(&self) -> usize;
    fn is_void(&self) -> bool;
    fn free_effort(&self) -> usize;
    fn write_effort(&self) -> usize;
    fn sizes(&self, report: &mut dyn FnMut(usize));
    fn digest(&self, digest: &mut Digest);
    fn resembles(&self, other: &Extension) -> bool;
    fn links(&self, report: &mut dyn FnMut(&[u8]));
    fn terms(&self, report: &mut dyn FnMut(&[u8]));
    --
    fn defrag(&mut self, defrag: &mut Defrag<'_>);
    fn recorder(&mut self) -> Option<&mut dyn Record>;
    fn relink(&mut self, from: &[u8], to: &[u8]);
    fn unlink(&mut self);
}

/// A value of any [`DataType`]. The second box keeps it one word wide, and so every entry of the keyspace as small as it is.
#[derive(Debug)]
pub struct Extension(Box<Holder>);

/// Empty only while defragmentation moves the inner box.
#[derive(Debug)]
struct Holder(Option<Box<dyn Object>>);

impl Clone for Extension {
    fn clone(&self) -> Self {
        Extension(Box::new(Holder(Some(self.object().duplicate()))))
    }
}

impl Extension {
    pub(crate) fn new<T: DataType>(value: T) -> Self {
        Extension(Box::new(Holder(Some(Box::new(value)))))
    }

    fn object(&self) -> &dyn Object {
        self.0.0.as_deref().expect("it holds a value")
    }

    fn object_mut(&mut self) -> &mut dyn Object {
        self.0.0.as_deref_mut().expect("it holds a value")
    }

    /// The descriptor of its type.
    pub fn descriptor(&self) -> &'static ValueType {
        self.object().descriptor()
    }

    /// The value, if it is a `T`.
    pub fn get<T: DataType>(&self) -> Option<&T> {
        (self.object() as &dyn Any).downcast_ref()
    }

    /// The value, if it is a `T`.
    pub fn get_mut<T: DataType>(&mut self) -> Option<&mut T> {
        (self.object_mut() as &mut dyn Any).downcast_mut()
    }

    /// The bytes allocated, with its boxes. O(1).
    pub fn memory(&self) -> usize {
        size_of::<Holder>() + self.object().footprint()
    }

    /// See [`DataType::save`].
    pub fn save<'a>(&'a self, out: &'a mut Writer<'_>) -> Pending<'a> {
        self.object().save(out)
    }

    /// Presents its two boxes, and then the value.
    pub(crate) fn defrag_all(&mut self, defrag: &mut Defrag<'_>) {
        defrag.once(|defrag| {
            defrag.boxed(&mut self.0);
            if let Some(object) = self.0.0.take() {
                self.0.0 = Some(object.relocate(defrag));
            }
        });
        self.defrag(defrag);
    }
}
