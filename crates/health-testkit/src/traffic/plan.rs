//! Selects the cells: each pair of values that makes sense, and the combinations that matter most.
//! Pure.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::cell::{Cell, ClientKind, Event, Load, Path, Profile, ServerKind};
use super::script::Subject;

/// The cells that CI runs for a pool, on the direct path.
const SCALED: [(Load, Event); 7] = [
    (Load::Busy, Event::NewNode),
    (Load::Overloaded, Event::NewNode),
    (Load::Busy, Event::Leak),
    (Load::Busy, Event::Silence),
    (Load::Busy, Event::SilenceWithTimeouts),
    (Load::Busy, Event::Lockout),
    (Load::Busy, Event::Kill),
];

/// The cells that the matrix has besides the pairs and [`SCALED`], for each client with which they
/// make sense.
const COMBINATIONS: [(Path, Load, Event); 27] = [
    // The pooler's queue looks the same whether its server is busy, dead or silent.
    (Path::PgBouncer, Load::Busy, Event::TableLock),
    (Path::PgBouncer, Load::Overloaded, Event::TableLock),
    (Path::PgBouncer, Load::Busy, Event::Kill),
    (Path::PgBouncer, Load::Busy, Event::BlackHole),
    // The pooler counts each abandoned query as a client.
    (Path::CrowdedPgBouncer, Load::Busy, Event::TableLock),
    (Path::PackedPgBouncer, Load::Busy, Event::TableLock),
    // The pooler queues queries while HAProxy retries, and reports the outage only to later ones.
    (Path::PgBouncerAndHaproxy, Load::Idle, Event::Kill),
    (Path::PgBouncerAndHaproxy, Load::Busy, Event::Kill),
    (Path::PgBouncerAndHaproxy, Load::Overloaded, Event::Kill),
    // The query for the server's role waits in the pooler, before the login is complete.
    (Path::ReadWritePgBouncer, Load::Busy, Event::TableLock),
    (Path::DeclaredPgBouncer, Load::Busy, Event::TableLock),
    (Path::TwoHostPgBouncer, Load::Busy, Event::TableLock),
    // Without requests, only the check replaces silent connections or completes a slow login.
    (Path::Direct, Load::Quiet(20), Event::SilentFailover),
    (Path::Direct, Load::Quiet(50), Event::SilentFailover),
    (Path::Direct, Load::Quiet(100), Event::SilentFailover),
    (Path::SlowLogin, Load::Quiet(10), Event::None),
    (Path::SlowLogin, Load::Quiet(10), Event::Disconnect),
    // A client that reconnects in vain looks like one whose login is slow.
    (Path::Direct, Load::Busy, Event::Kill),
    (Path::Slow, Load::Busy, Event::Failover),
    // A refused write means that the server is full, or that the value is too large.
    (Path::Direct, Load::Busy, Event::FullMemory),
    (Path::Direct, Load::Busy, Event::FullVolatileMemory),
    (Path::Direct, Load::Busy, Event::OversizedValue),
    (Path::Direct, Load::Busy, Event::RetriedValue),
    (Path::Direct, Load::Busy, Event::SmallValues),
    // The pool has room for more connections, but cannot open them.
    (Path::Direct, Load::Workers, Event::ChangedPassword),
    // Under this load, a login on a busy machine outlasts the scaled timeout of a check.
    (Path::Direct, Load::Flooded, Event::NewNode),
    (Path::Direct, Load::Flooded, Event::Kill),
];

/// Each rule excludes a pair of values.
fn makes_sense(cell: Cell) -> bool {
    let Profile { server, name, kind } = cell.client;
    let is_path_possible = match cell.path {
        Path::Direct => true,
        Path::Slow | Path::SlowLogin => !server.announces_addresses(),
        Path::PgBouncer | Path::PgBouncerAndHaproxy => server == ServerKind::Postgres,
        Path::CrowdedPgBouncer | Path::PackedPgBouncer => {
            server == ServerKind::Postgres && kind == ClientKind::Pool
        }
        // sqlx has no such parameter.
        Path::ReadWritePgBouncer => server == ServerKind::Postgres && name != "sqlx",
        Path::DeclaredPgBouncer => server == ServerKind::Postgres && name == "deadpool",
        Path::TwoHostPgBouncer => server == ServerKind::Postgres && kind == ClientKind::Dedicated,
    };
    let is_load_possible = match cell.load {
        Load::Idle | Load::Busy => true,
        // Requests do not hold a multiplexed connection, so they cannot use it up.
        Load::Overloaded => kind != ClientKind::Multiplexed,
        Load::Flooded | Load::Workers | Load::Quiet(_) => kind == ClientKind::Pool,
    };
    let is_event_possible = match cell.event {
        Event::TableLock => matches!(server, ServerKind::Postgres | ServerKind::Mysql),
        Event::FullMemory
        | Event::FullVolatileMemory
        | Event::OversizedValue
        | Event::RetriedValue
        | Event::SmallValues => !matches!(server, ServerKind::Postgres | ServerKind::Mysql),
        Event::Silence | Event::SilenceWithTimeouts | Event::SilentFailover => {
            kind == ClientKind::Pool && !server.announces_addresses()
        }
        Event::Leak | Event::Lockout | Event::NewNode => kind == ClientKind::Pool,
        _ => true,
    };
    is_path_possible && is_load_possible && is_event_possible
}

pub(super) fn scaled(client: Profile) -> [Cell; 7] {
    SCALED.map(|(load, event)| Cell {
        client,
        path: Path::Direct,
        load,
        event,
    })
}

/// The cells of these clients. A client at the end of the list does not change the cells of the
/// others, except for those that fill the last gaps.
pub(super) fn matrix(subjects: &[Subject]) -> Vec<Cell> {
    let mut plan = Plan::default();
    for client in subjects.iter().map(|subject| subject.profile) {
        for event in Event::AXIS {
            plan.add_best(product(client).filter(|cell| cell.event == event));
        }
    }
    while plan.add_best(subjects.iter().flat_map(|each| product(each.profile))) {}

    let mut cells = plan.cells;
    for client in subjects.iter().map(|subject| subject.profile) {
        let combinations = COMBINATIONS.map(|(path, load, event)| Cell {
            client,
            path,
            load,
            event,
        });
        for cell in combinations.into_iter().chain(scaled(client)) {
            if makes_sense(cell) && !cells.contains(&cell) {
                cells.push(cell);
            }
        }
    }
    cells.sort_by_key(|cell| (cell.event as u8, cell.to_string()));
    cells
}

/// Asserts that the matrix has each pair of values that occurs in a cell which makes sense.
pub fn assert_pairs_are_covered(subjects: &[Subject]) {
    let cells = matrix(subjects);
    assert!(cells.iter().copied().all(makes_sense));

    for wanted in subjects.iter().flat_map(|each| product(each.profile)) {
        let agreements = |cell: &Cell| {
            [
                cell.client == wanted.client,
                cell.path == wanted.path,
                cell.load == wanted.load,
                cell.event == wanted.event,
            ]
        };
        for (first, second) in AXIS_PAIRS {
            let mut cells = cells.iter().map(agreements);
            assert!(
                cells.any(|agrees| agrees[first] && agrees[second]),
                "no cell has the values {first} and {second} of {wanted}"
            );
        }
    }
}

const AXIS_PAIRS: [(usize, usize); 6] = [(0, 1), (0, 2), (0, 3), (1, 2), (1, 3), (2, 3)];

/// All cells of a client that make sense.
fn product(client: Profile) -> impl Iterator<Item = Cell> {
    let cells = Event::AXIS.into_iter().flat_map(move |event| {
        Path::AXIS.into_iter().flat_map(move |path| {
            Load::AXIS.map(|load| Cell {
                client,
                path,
                load,
                event,
            })
        })
    });
    cells.filter(|cell| makes_sense(*cell))
}

/// A greedy cover of all pairs.
#[derive(Default)]
struct Plan {
    cells: Vec<Cell>,
    covered: BTreeSet<String>,
}

impl Plan {
    /// Adds the candidate with the most new pairs. Returns `false` if no candidate has one.
    fn add_best(&mut self, candidates: impl Iterator<Item = Cell>) -> bool {
        // Without the second key, most cells would have the first path and the first load.
        let best = candidates
            .filter(|cell| self.new_pairs(*cell) > 0)
            .min_by_key(|cell| (Reverse(self.new_pairs(*cell)), self.similar_cells(*cell)));
        self.cells.extend(best);
        self.covered.extend(best.into_iter().flat_map(pairs));
        best.is_some()
    }

    fn new_pairs(&self, cell: Cell) -> usize {
        let is_new = |pair: &&String| !self.covered.contains(*pair);
        pairs(cell).iter().filter(is_new).count()
    }

    fn similar_cells(&self, cell: Cell) -> usize {
        let is_similar = |other: &&Cell| other.path == cell.path && other.load == cell.load;
        self.cells.iter().filter(is_similar).count()
    }
}

fn pairs(cell: Cell) -> [String; 6] {
    let values = [
        format!("{:?}", cell.client),
        format!("{:?}", cell.path),
        format!("{:?}", cell.load),
        format!("{:?}", cell.event),
    ];
    AXIS_PAIRS.map(|(first, second)| format!("{} {}", values[first], values[second]))
}
