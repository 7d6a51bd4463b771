//! The arguments of `FT.AGGREGATE`. Steps name the distances of the query, which depends on later options, so they are read first
//! and resolved afterwards.

use json::read::{Path, is_multi_valued};
use resp::Error;

use super::columns::without_at;
use super::options::limit;
use super::{Column, Columns, CursorOptions, Options, Origin, Shape};
use crate::engine::arguments::{Arguments, keyword};
use crate::engine::context::Settings;
use crate::engine::definition::{Definition, Flag};
use crate::engine::error;
use crate::engine::expression::Expression;
use crate::engine::pipeline::{Arrange, Group, Reducer, SortKey, Step};
use crate::engine::query::Query;

const MAX_STEPS: usize = 1024;

type Words<'a> = &'a [&'a [u8]];

enum Clause<'a> {
    LoadAll,
    Load(Words<'a>),
    Apply(&'a [u8], Option<&'a [u8]>),
    Filter(&'a [u8]),
    Sort(Words<'a>, Option<usize>),
    Limit((usize, usize)),
    Group(Words<'a>, Vec<Reduce<'a>>),
}

struct Reduce<'a> {
    function: &'a [u8],
    args: Words<'a>,
    alias: Option<&'a [u8]>,
}

pub fn parse<'a>(
    args: &mut Arguments<'a>,
    options: &mut Options<'a>,
    settings: &Settings,
) -> Result<(Query, Shape), Error> {
    let (mut clauses, mut cursor, mut adds_scores) = (Vec::new(), None, false);
    while let Some(word) = args.next() {
        let option = &*keyword(word);
        match option {
            "LOAD" if args.accept("*") => clauses.push(Clause::LoadAll),
            "LOAD" => clauses.push(Clause::Load(args.list(option)?)),
            "APPLY" => clauses.push(Clause::Apply(args.value(option)?, args.alias()?)),
            "FILTER" => clauses.push(Clause::Filter(args.value(option)?)),
            "SORTBY" => clauses
                .push(Clause::Sort(args.list(option)?, args.accept("MAX").then(|| args.number("MAX")).transpose()?)),
            "LIMIT" => match limit(args)? {
                (_, count) if count > settings.max_aggregate_results => {
                    return Err(error::exceeds(option, settings.max_aggregate_results));
                }
                limit => clauses.push(Clause::Limit(limit)),
            },
            "GROUPBY" => clauses.push(Clause::Group(args.list(option)?, reducers(args)?)),
            "WITHCURSOR" => cursor = Some(cursor_options(args, settings.cursor_count)?),
            "ADDSCORES" => adds_scores = true,
            _ => options.parse(word, args)?,
        }
        if clauses.len() > MAX_STEPS {
            return Err(error::exceeds("Number of steps", MAX_STEPS));
        }
    }
    let (query, definition) = (options.query()?, options.definition);
    let mut builder = Builder {
        definition,
        loads_arrays: definition.is_json && options.syntax.dialect >= 3,
        columns: Columns::of_distances(&query, definition)?,
        stages: Vec::new(),
        steps: Vec::new(),
    };
    if adds_scores {
        builder.columns.show(b"__score", Origin::Score)?;
    }
    clauses.into_iter().try_for_each(|clause| builder.add(clause))?;
    builder.end_stage(Columns::default());
    Ok((query, Shape { stages: builder.stages, steps: builder.steps, has_fields: true, cursor, ..Shape::default() }))
}

fn reducers<'a>(args: &mut Arguments<'a>) -> Result<Vec<Reduce<'a>>, Error> {
    let mut all = Vec::new();
    while args.accept("REDUCE") {
        all.push(Reduce { function: args.value("REDUCE")?, args: args.list("REDUCE")?, alias: args.alias()? });
    }
    Ok(all)
}

fn cursor_options(args: &mut Arguments<'_>, count: usize) -> Result<CursorOptions, Error> {
    let mut cursor = CursorOptions { count, max_idle_ms: None };
    while let Some(option) = ["COUNT", "MAXIDLE"].into_iter().find(|option| args.accept(option)) {
        match (option, args.number::<u32>(option)?) {
            (_, 0) => return Err(error::out_of_bounds(option)),
            ("COUNT", count) => cursor.count = count as usize,
            (_, idle_ms) => cursor.max_idle_ms = Some(idle_ms.into()),
        }
    }
    Ok(cursor)
}

struct Builder<'a> {
    definition: &'a Definition,
    loads_arrays: bool,
    columns: Columns,
    /// The columns before each `GROUPBY` so far.
    stages: Vec<Vec<Column>>,
    steps: Vec<Step>,
}

impl Builder<'_> {
    fn add(&mut self, clause: Clause<'_>) -> Result<(), Error> {
        let step = match clause {
            Clause::Load(_) | Clause::LoadAll if !self.stages.is_empty() => return Err(error::LATE_LOAD),
            Clause::LoadAll => return self.columns.hide(Origin::WholeDocument).map(drop),
            Clause::Load(words) => return self.load(Arguments(words)),
            Clause::Apply(text, alias) => {
                let expression = Expression::parse(text, &mut |name| self.resolve(name))?;
                Step::Apply(expression, self.columns.show(alias.unwrap_or(text), Origin::Computed)?)
            }
            Clause::Filter(text) => Step::Filter(Expression::parse(text, &mut |name| self.resolve(name))?),
            Clause::Sort(words, max) => {
                let earlier = self.take_arrange(|earlier| earlier.keys.is_empty());
                let count = max.filter(|max| *max > 0).or(earlier.count);
                Step::Arrange(Arrange { keys: self.sort_keys(Arguments(words))?, offset: earlier.offset, count })
            }
            Clause::Limit((offset, count)) => {
                Step::Arrange(Arrange { offset, count: Some(count), ..self.take_arrange(|_| true) })
            }
            Clause::Group(keys, reducers) => Step::Group(self.group(keys, &reducers)?),
        };
        self.steps.push(step);
        Ok(())
    }

    /// A `SORTBY` and a `LIMIT` next to each other are one step, in either order.
    fn take_arrange(&mut self, joins: fn(&Arrange) -> bool) -> Arrange {
        match self.steps.pop_if(|step| matches!(step, Step::Arrange(arrange) if joins(arrange))) {
            Some(Step::Arrange(arrange)) => arrange,
            _ => Arrange::default(),
        }
    }

    fn load(&mut self, mut words: Arguments<'_>) -> Result<(), Error> {
        while let Some(name) = words.next().map(without_at) {
            let origin = match self.definition.find(name) {
                Some((id, it)) if it.has_value_column() && !self.definition.is_normalized(it) && !self.loads_arrays => {
                    Origin::IndexedIfPlain(id)
                }
                None if name == b"__key" => Origin::Key,
                _ => Origin::Stored(self.definition.path_of(name).to_vec()),
            };
            self.columns.show(words.alias()?.unwrap_or(name), origin)?;
        }
        Ok(())
    }

    /// The column of a property. Before the first `GROUPBY`, a field of the schema needs no `LOAD`.
    fn resolve(&mut self, name: &[u8]) -> Result<usize, Error> {
        if let Some(column) = self.columns.find(name) {
            return Ok(column);
        }
        let loads_all = !self.definition.is_json && self.columns.0.iter().any(|it| it.origin == Origin::WholeDocument);
        let origin = match self.definition.find(name) {
            Some((_, field)) if loads_all && self.definition.is_normalized(field) => {
                Some(Origin::Stored(field.path.clone()))
            }
            Some((id, field)) => Some(Origin::of_field(id, field)),
            None if name == b"__key" => Some(Origin::Key),
            None => loads_all.then(|| Origin::Stored(name.to_vec())),
        };
        self.columns.show(name, origin.filter(|_| self.stages.is_empty()).ok_or_else(|| error::no_property(name))?)
    }

    /// A JSON array that is indexed as one value, such as `$.tags`, is one key. Only a sortable field stands for its first element.
    fn group_key(&mut self, name: &[u8]) -> Result<usize, Error> {
        let column = self.resolve(name)?;
        let Origin::Indexed(id) = self.columns.0[column].origin else { return Ok(column) };
        let field = self.definition.field(id);
        let is_single = || Path::parse(&field.path).is_ok_and(|path| !is_multi_valued(&path));
        let is_replaced = self.steps.iter().any(|step| matches!(step, Step::Apply(_, target) if *target == column));
        if self.definition.is_json && !field.has(Flag::Sortable) && !is_replaced && is_single() {
            return self.columns.hide(Origin::Whole(id));
        }
        Ok(column)
    }

    fn sort_keys(&mut self, mut words: Arguments<'_>) -> Result<Vec<SortKey>, Error> {
        let mut keys: Vec<SortKey> = Vec::new();
        while let Some(word) = words.next() {
            let column = self.resolve(word.strip_prefix(b"@").ok_or_else(|| error::sort_direction(word))?)?;
            let is_descending = !words.accept("ASC") && words.accept("DESC");
            if keys.iter().all(|key| key.column != column) {
                keys.push(SortKey { column, is_descending });
            }
        }
        Ok(keys)
    }

    fn group(&mut self, keys: Words<'_>, reducers: &[Reduce<'_>]) -> Result<Group, Error> {
        let (mut group, mut next) = (Group { keys: Vec::new(), reducers: Vec::new(), width: 0 }, Columns::default());
        for key in keys {
            let name = key.strip_prefix(b"@").ok_or_else(|| error::group_property(key))?;
            group.keys.push(self.group_key(name)?);
            next.add_unique(name, Origin::Computed)?;
        }
        for Reduce { function, args, alias } in reducers {
            group.reducers.push(Reducer::parse(function, args, |name| self.resolve(without_at(name)))?);
            let args = Vec::from_iter(args.iter().map(|arg| without_at(arg))).join(&b',');
            let generated = [b"__generated_alias", *function, &args].concat().to_ascii_lowercase();
            next.add_unique(alias.unwrap_or(&generated), Origin::Computed)?;
        }
        self.end_stage(next);
        Ok(group)
    }

    /// The `GROUPBY` that began the stage learns only now how wide its rows are.
    fn end_stage(&mut self, next: Columns) {
        let ended = std::mem::replace(&mut self.columns, next).0;
        if let Some(Step::Group(group)) = self.steps.iter_mut().rfind(|step| matches!(step, Step::Group(_))) {
            group.width = ended.len();
        }
        self.stages.push(ended);
    }
}
