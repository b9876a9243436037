//! Reads that wait for the disk delay no other work, and batches of them run in parallel.
//!
//! A restart empties the cache, and the `quireDisk` fail point then holds every cache miss. Work
//! that is stuck behind a held read never finishes, so the tests need no timings.

use crate::FreshServer;
use quire_bson::{Document, doc};
use quire_harness::{Connection, DaemonLaunch, TestReplicaSet, failure};
use quire_protocol::MessageFlags;

const ARGS: [&str; 4] = ["--httpPort", "0", "--setParameter", "enableTestCommands=1"];
const POINT: &str = "quireDisk";

const DOCUMENTS: i32 = 2_000;
/// The rows and the `u` index entries of documents this far apart are in different blocks.
const APART: i32 = 40;
/// The documents from this `_id` on are used only to make the server notice the slow disk.
const SPARE: i32 = 1_700;

/// A 1 KB value that sorts like `id` and has no long prefix in common with others.
fn unique_value(id: i32) -> String {
    format!("{id:05}").repeat(200)
}

fn load(client: &mut Connection) {
    let index = doc! { "key": { "u": 1 }, "name": "u", "unique": true };
    client.ok("test", doc! { "createIndexes": "cold", "indexes": [index] });
    let documents: Vec<Document> =
        (0..DOCUMENTS).map(|id| doc! { "_id": id, "u": unique_value(id) }).collect();
    client.ok("test", doc! { "insert": "cold", "documents": documents });
    client.ok("test", doc! { "create": "capped", "capped": true, "size": 1 << 20, "max": 200 });
    let documents: Vec<Document> =
        (0..200).map(|id| doc! { "_id": id, "u": unique_value(id) }).collect();
    client.ok("test", doc! { "insert": "capped", "documents": documents });
    client.ok("test", insert_hot(0));
}

fn insert_hot(id: i32) -> Document {
    doc! { "insert": "hot", "documents": [{ "_id": id }] }
}

fn find(ids: impl IntoIterator<Item = i32>) -> Document {
    let filter = doc! { "_id": { "$in": ids.into_iter().collect::<Vec<i32>>() } };
    doc! { "find": "cold", "filter": filter, "$readPreference": { "mode": "nearest" } }
}

fn spread(count: i32) -> impl Iterator<Item = i32> {
    (0..count).map(|n| n * APART)
}

/// A server whose cold reads are held, and a connection to it.
struct HeldReads {
    client: Connection,
    /// The number of fail point hits that the test has accounted for.
    entered: i64,
    /// A held read, which keeps the server prefetching however long the test takes.
    _first: Connection,
}

impl HeldReads {
    fn begin(connect: impl Fn() -> Connection) -> HeldReads {
        let mut client = connect();
        configure(&mut client, "alwaysOn", doc! { "action": "delay", "delayMS": 20 });
        for id in spread(5) {
            assert_eq!(client.documents("test", find([SPARE + id])).len(), 1);
        }
        let entered = configure(&mut client, "alwaysOn", doc! { "action": "hang" });
        let first = start(connect(), find([SPARE + 6 * APART]));
        let mut held = HeldReads { client, entered, _first: first };
        held.wait_for_reads(1);
        held
    }

    /// Waits until `count` more reads are held at once.
    fn wait_for_reads(&mut self, count: i32) {
        self.entered += i64::from(count);
        self.client.ok("admin", doc! { "waitForFailPoint": POINT, "timesEntered": self.entered });
    }

    fn check_cached_work_proceeds(&mut self, id: i32) {
        assert_eq!(self.client.documents("test", find([SPARE])).len(), 1);
        assert_eq!(self.client.ok("test", insert_hot(id)).get_i32("n").ok(), Some(1));
    }

    fn release(&mut self) {
        configure(&mut self.client, "off", doc! {});
    }
}

/// Sets the fail point for reads and returns its hit count.
fn configure(client: &mut Connection, mode: &str, mut data: Document) -> i64 {
    data.insert("target", "reads");
    let reply =
        client.ok("admin", doc! { "configureFailPoint": POINT, "mode": mode, "data": data });
    reply.get_i32("count").expect("a count").into()
}

fn start(mut connection: Connection, command: Document) -> Connection {
    connection.send("test", command, MessageFlags::NONE, None).expect("sent");
    connection
}

fn finish(mut connection: Connection) -> Document {
    let reply = connection.receive().expect("a reply").body().to_document();
    assert_eq!(failure(&reply), None);
    reply
}

fn found(connection: Connection) -> usize {
    let reply = finish(connection);
    reply.get_document("cursor").expect("a cursor").get_array("firstBatch").expect("a batch").len()
}

/// Returns a restarted server that has cached only `hot` and the newest document of `capped`.
fn cold_server() -> (FreshServer, HeldReads) {
    let FreshServer { daemon, directory } = FreshServer::with(&ARGS);
    load(&mut daemon.connect());
    assert_eq!(daemon.stop(), Some(0));
    let daemon = DaemonLaunch::on(directory.path()).with(&ARGS).start();
    daemon.connect().ok("test", insert_hot(1));
    daemon.connect().documents("test", doc! { "find": "capped", "filter": { "_id": 199 } });
    let held = HeldReads::begin(|| daemon.connect());
    (FreshServer { daemon, directory }, held)
}

#[test]
fn cold_readers_block_no_runtime_thread() {
    let (server, mut held) = cold_server();
    let readers: Vec<_> = spread(32).map(|id| start(server.daemon.connect(), find([id]))).collect();
    held.wait_for_reads(32);
    held.check_cached_work_proceeds(2);
    held.release();
    readers.into_iter().for_each(|reader| assert_eq!(found(reader), 1));
}

#[test]
fn lookups_of_one_query_are_parallel() {
    let (server, mut held) = cold_server();
    let by_id = start(server.daemon.connect(), find(spread(16)));
    held.wait_for_reads(16);
    let values: Vec<String> = spread(16).map(unique_value).collect();
    let by_index = doc! { "find": "cold", "filter": { "u": { "$in": values } } };
    let by_index = start(server.daemon.connect(), by_index);
    held.wait_for_reads(16);
    held.release();
    assert_eq!((found(by_id), found(by_index)), (16, 16));
}

#[test]
fn cold_unique_checks_are_parallel_and_block_no_writer() {
    let (server, mut held) = cold_server();
    let new = |id| doc! { "_id": DOCUMENTS + id, "u": unique_value(id) + "+" };
    let documents: Vec<Document> = spread(12).map(new).collect();
    let writer = start(server.daemon.connect(), doc! { "insert": "cold", "documents": documents });
    held.wait_for_reads(12);
    held.check_cached_work_proceeds(2);
    held.release();
    assert_eq!(finish(writer).get_i32("n").ok(), Some(12));
}

#[test]
fn cache_miss_during_validation_releases_the_lock() {
    let (server, mut held) = cold_server();
    // The insert reads only cached data, except for the oldest row, which it evicts.
    let insert = doc! { "insert": "capped", "documents": [{ "_id": 200 }] };
    let writer = start(server.daemon.connect(), insert);
    held.wait_for_reads(1);
    held.check_cached_work_proceeds(2);
    held.release();
    assert_eq!(finish(writer).get_i32("n").ok(), Some(1));
    let kept = held.client.documents("test", doc! { "find": "capped" });
    let ids: Vec<i32> = kept.iter().map(|kept| kept.get_i32("_id").expect("a number")).collect();
    assert_eq!(ids, (1..=200).collect::<Vec<_>>());
}

#[test]
fn follower_prefetches_in_parallel_and_keeps_replicating() {
    let mut set = TestReplicaSet::started_with(3, &ARGS, |_| ());
    let primary = set.wait_until_healthy();
    let mut client = set.connect(primary);
    load(&mut client);
    let all = doc! { "w": 3 };
    client.ok("test", doc! { "insert": "hot", "documents": [{ "_id": 1 }], "writeConcern": all });
    let (cold, other) = (set.secondaries()[0], set.secondaries()[1]);
    set.stop(cold);
    set.start(cold);
    set.wait_until_healthy();
    set.wait_until_all_vote();
    let mut held = HeldReads::begin(|| set.connect(cold));
    // From here on, no write commits unless the cold follower acknowledges it.
    set.kill(other);
    let filter = doc! { "_id": { "$in": spread(16).collect::<Vec<i32>>() } };
    let delete = doc! { "delete": "cold", "deletes": [{ "q": filter, "limit": 0 }] };
    assert_eq!(client.ok("test", delete).get_i32("n").ok(), Some(16));
    held.wait_for_reads(16);
    for id in 2..10 {
        client.ok("test", insert_hot(id));
    }

    // A prefetch that does not finish is a stall, during which the follower still replicates.
    set.wait_for_state(cold, "RECOVERING");
    client.ok("test", insert_hot(10));

    held.release();
    set.wait_for_state(cold, "SECONDARY");
    set.wait_until("the follower applies the deletes", |set| {
        set.connect(cold).documents("test", find(spread(16))).is_empty()
    });
}
