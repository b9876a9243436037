//! The PostgreSQL baseline: a minimal client on `postgres-protocol`, comparable to the raw OP_MSG
//! client.
//!
//! Provides a blocking connection for setup, and a load connection that uses prepared statements.

use crate::action::{BenchAction, TransactionStep};
use crate::sql::{self, ExpectedSqlResult, STATEMENT_COUNT, SqlValue, StatementValues};
use crate::stream::Stream;
use bytes::BytesMut;
use fallible_iterator::FallibleIterator;
use postgres_protocol::IsNull;
use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend::{self, CopyData};
use quire_tests::{TestFailure, TestResult};
use std::io::{Read, Write};
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const BINARY: i16 = 1;
const TEXT: i16 = 0;

/// A blocking PostgreSQL connection for setup.
pub(crate) struct PostgresConnection {
    stream: std::net::TcpStream,
    out: BytesMut,
    received: BytesMut,
}

impl PostgresConnection {
    pub(crate) fn open(address: SocketAddr) -> TestResult<PostgresConnection> {
        let stream = std::net::TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        let (mut out, received) = (BytesMut::new(), BytesMut::new());
        start(&mut out)?;
        let mut connection = PostgresConnection { stream, out, received };
        connection.send()?;
        connection.until_ready().map(|_| connection)
    }

    /// Runs a statement and returns the first value of its first row, if any.
    pub(crate) fn query(&mut self, statement: &str) -> TestResult<Option<String>> {
        frontend::query(statement, &mut self.out)?;
        self.send()?;
        self.until_ready().map_err(TestFailure::during(statement))
    }

    pub(crate) fn begin_copy(&mut self, statement: &str) -> TestResult<()> {
        frontend::query(statement, &mut self.out)?;
        self.send()?;
        loop {
            match self.message()? {
                Message::CopyInResponse(_) => return Ok(()),
                message => check_for_error(&message)?,
            }
        }
    }

    pub(crate) fn copy(&mut self, lines: &[u8]) -> TestResult<()> {
        CopyData::new(lines)?.write(&mut self.out);
        self.send()
    }

    pub(crate) fn end_copy(&mut self) -> TestResult<()> {
        frontend::copy_done(&mut self.out);
        self.send()?;
        self.until_ready().map(drop)
    }

    fn send(&mut self) -> TestResult<()> {
        let out = self.out.split();
        self.stream.write_all(&out).map_err(TestFailure::during("sending to PostgreSQL"))
    }

    /// Reads until `ReadyForQuery`, even after an error.
    fn until_ready(&mut self) -> TestResult<Option<String>> {
        let mut first = None;
        let mut failure = None;
        loop {
            match self.message()? {
                Message::ReadyForQuery(_) => break,
                Message::DataRow(row) if first.is_none() => {
                    let range = row.ranges().next()?.flatten();
                    let bytes = range.and_then(|range| row.buffer().get(range));
                    first = bytes.map(|bytes| String::from_utf8_lossy(bytes).into_owned());
                }
                message => failure = failure.or(check_for_error(&message).err()),
            }
        }
        failure.map_or(Ok(first), Err)
    }

    fn message(&mut self) -> TestResult<Message> {
        loop {
            if let Some(message) = Message::parse(&mut self.received)? {
                return Ok(message);
            }
            let mut bytes = [0; 4096];
            let length = self.stream.read(&mut bytes).map_err(TestFailure::during("PostgreSQL"))?;
            if length == 0 {
                return Err(TestFailure::new("PostgreSQL closed the connection"));
            }
            self.received.extend_from_slice(bytes.get(..length).unwrap_or_default());
        }
    }
}

/// A load generator connection to PostgreSQL.
pub(super) struct PostgresLink {
    stream: TcpStream,
    received: BytesMut,
    out: BytesMut,
    values: StatementValues,
    prepared: [bool; STATEMENT_COUNT],
    /// The number of rows that the last statement returned. `changed` is the number that it
    /// modified.
    rows: usize,
    changed: u64,
}

impl PostgresLink {
    pub(super) async fn open(address: SocketAddr, stream: Stream) -> TestResult<PostgresLink> {
        let socket = TcpStream::connect(address).await;
        let socket = socket.map_err(TestFailure::during(format!("connecting to {address}")))?;
        socket.set_nodelay(true)?;
        let mut link = PostgresLink {
            stream: socket,
            received: BytesMut::new(),
            out: BytesMut::new(),
            values: StatementValues::new(stream),
            prepared: [false; STATEMENT_COUNT],
            rows: 0,
            changed: 0,
        };
        start(&mut link.out)?;
        link.exchange().await?;
        Ok(link)
    }

    pub(super) async fn prepare(&mut self, action: BenchAction) -> TestResult<()> {
        let place = sql::statement_index(action);
        let name = format!("s{place}");
        if let Some(prepared) = self.prepared.get_mut(place)
            && !std::mem::replace(prepared, true)
        {
            let statement = sql::statement(action);
            frontend::parse(&name, &statement.text, statement.types, &mut self.out)?;
            frontend::sync(&mut self.out);
            self.exchange().await?;
        }
        if matches!(action, BenchAction::Transaction(TransactionStep::First(_))) {
            // Pipeline `begin` with the first statement, as an efficient driver does.
            frontend::parse("", "begin", [], &mut self.out)?;
            self.execute("", &[])?;
        }
        let values = self.values.of(action);
        self.execute(&name, &values)?;
        frontend::sync(&mut self.out);
        Ok(())
    }

    /// Encodes the `Bind` and `Execute` messages for a prepared statement.
    fn execute(&mut self, name: &str, values: &[SqlValue]) -> TestResult<()> {
        let formats = values.iter().map(|value| match value {
            SqlValue::Number(_) => BINARY,
            SqlValue::Text(_) => TEXT,
        });
        let bound = frontend::bind("", name, formats, values, append, [TEXT], &mut self.out);
        bound.map_err(|_| TestFailure::new("cannot encode a parameter for PostgreSQL"))?;
        Ok(frontend::execute("", 0, &mut self.out)?)
    }

    pub(super) async fn exchange(&mut self) -> TestResult<()> {
        let sent = self.stream.write_all(&self.out).await;
        sent.map_err(TestFailure::during("sending to PostgreSQL"))?;
        self.out.clear();
        (self.rows, self.changed) = (0, 0);
        let mut failure = None;
        loop {
            let Some(message) = Message::parse(&mut self.received)? else {
                let read = self.stream.read_buf(&mut self.received).await;
                if read.map_err(TestFailure::during("waiting for PostgreSQL"))? == 0 {
                    return Err(TestFailure::new("PostgreSQL closed the connection"));
                }
                continue;
            };
            match message {
                Message::ReadyForQuery(_) => return failure.map_or(Ok(()), Err),
                Message::DataRow(_) => self.rows += 1,
                Message::CommandComplete(body) => {
                    // The row count is the last word of the tag, as in "UPDATE 1" or "INSERT 0 1".
                    let count = body.tag()?.rsplit(' ').next().and_then(|count| count.parse().ok());
                    self.changed = count.unwrap_or(0);
                }
                message => failure = failure.or(check_for_error(&message).err()),
            }
        }
    }

    pub(super) fn check(&mut self, action: BenchAction) -> TestResult<()> {
        let is_right = match sql::expected(action) {
            ExpectedSqlResult::Rows(least) => self.rows >= least,
            ExpectedSqlResult::Changed(count) => self.changed == count,
        };
        if is_right {
            return Ok(());
        }
        let (rows, changed) = (self.rows, self.changed);
        let expected = sql::expected(action);
        Err(TestFailure::new(format!(
            "PostgreSQL: expected {expected:?}, got {rows} rows returned and {changed} changed"
        )))
    }
}

fn start(out: &mut BytesMut) -> TestResult<()> {
    let parameters = [("user", "bench"), ("database", "postgres"), ("client_encoding", "UTF8")];
    Ok(frontend::startup_message(parameters, out)?)
}

type EncodeError = Box<dyn std::error::Error + Sync + Send>;

fn append(value: &SqlValue, out: &mut BytesMut) -> std::result::Result<IsNull, EncodeError> {
    match value {
        SqlValue::Number(number) => out.extend_from_slice(&number.to_be_bytes()),
        SqlValue::Text(text) => out.extend_from_slice(text),
    }
    Ok(IsNull::No)
}

fn check_for_error(message: &Message) -> TestResult<()> {
    match message {
        Message::ErrorResponse(body) => {
            let fields: Vec<String> = body
                .fields()
                .map(|field| Ok(String::from_utf8_lossy(field.value_bytes()).into_owned()))
                .collect()?;
            Err(TestFailure::new(format!("PostgreSQL: {}", fields.join(" "))))
        }
        Message::AuthenticationCleartextPassword | Message::AuthenticationMd5Password(_) => {
            Err(TestFailure::new("PostgreSQL requires a password"))
        }
        _ => Ok(()),
    }
}
