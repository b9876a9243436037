// A subset of the mongosh API for init scripts: `db`, collections and cursors.
//
// Evaluates to a function that takes the native bindings, the initial database name and the
// environment variables. Methods and results follow mongosh; use `db.runCommand` for anything else.
(function (native, first, environment) {
    "use strict";

    const globals = globalThis;

    class MongoServerError extends Error {
        constructor({ errmsg, code, codeName }) {
            super(errmsg);
            this.name = "MongoServerError";
            Object.assign(this, { code, codeName });
        }
    }

    function run(database, command) {
        const reply = native.run(database, command);
        if (!reply.ok) throw new MongoServerError(reply);
        const failed = (reply.writeErrors || [])[0] || reply.writeConcernError;
        if (failed) throw new MongoServerError(failed);
        return reply;
    }

    // ---- cursors

    class Cursor {
        constructor(database, command) {
            Object.assign(this, { _database: database, _command: command, _batch: null, _id: 0 });
        }

        _take({ cursor }) {
            this._id = cursor.id;
            this._collection = cursor.ns.slice(cursor.ns.indexOf(".") + 1);
            this._batch = cursor.firstBatch || cursor.nextBatch;
            this._at = 0;
        }

        _with(options) {
            if (this._batch) throw new Error("cannot modify a cursor after iteration has started");
            Object.assign(this._command, options);
            return this;
        }

        sort(sort) { return this._with({ sort }); }
        limit(limit) { return this._with({ limit }); }
        skip(skip) { return this._with({ skip }); }
        hint(hint) { return this._with({ hint }); }
        projection(projection) { return this._with({ projection }); }
        batchSize(batchSize) {
            return this._with("aggregate" in this._command ? { cursor: { batchSize } } : { batchSize });
        }

        hasNext() {
            if (!this._batch) this._take(run(this._database, this._command));
            while (this._at >= this._batch.length && Number(this._id) !== 0) {
                this._take(run(this._database, { getMore: this._id, collection: this._collection }));
            }
            return this._at < this._batch.length;
        }

        next() {
            if (!this.hasNext()) throw new Error("the cursor is exhausted");
            return this._batch[this._at++];
        }

        toArray() {
            const all = [];
            while (this.hasNext()) all.push(this.next());
            return all;
        }

        forEach(action) { this.toArray().forEach((document) => action(document)); }
        map(change) { return this.toArray().map((document) => change(document)); }
        count() { return this.toArray().length; }
        itcount() { return this.toArray().length; }
        [Symbol.iterator]() { return this.toArray()[Symbol.iterator](); }
    }

    // ---- collections

    // Documents per insert command, well below the server's limit.
    const BATCH = 1000;

    const withId = (document) => document._id === undefined ? { _id: new ObjectId(), ...document } : document;

    const nameOfIndex = (keys) => Object.entries(keys).map(([field, kind]) => `${field}_${kind}`).join("_");

    class Collection {
        constructor(database, name) {
            Object.assign(this, { _database: database, _name: name });
        }

        _run(command, more) { return run(this._database, { [command]: this._name, ...more }); }

        getName() { return this._name; }
        getFullName() { return `${this._database}.${this._name}`; }
        toString() { return this.getFullName(); }
        getCollection(name) { return collection(this._database, `${this._name}.${name}`); }

        // ---- writing

        insertMany(documents, { ordered = true } = {}) {
            const input = documents.map(withId);
            for (let at = 0; at < input.length; at += BATCH) {
                this._run("insert", { documents: input.slice(at, at + BATCH), ordered });
            }
            const insertedIds = Object.fromEntries(input.map(({ _id }, at) => [at, _id]));
            return { acknowledged: true, insertedIds };
        }

        insertOne(document) {
            return { acknowledged: true, insertedId: this.insertMany([document]).insertedIds[0] };
        }

        insert(input, options) {
            return this.insertMany(Array.isArray(input) ? input : [input], options);
        }

        _update(q, u, multi, options = {}) {
            const { n, nModified, upserted = [] } = this._run("update", { updates: [{ q, u, multi, ...options }] });
            return {
                acknowledged: true,
                insertedId: upserted.length > 0 ? upserted[0]._id : null,
                matchedCount: n - upserted.length,
                modifiedCount: nModified,
                upsertedCount: upserted.length,
            };
        }

        updateOne(filter, update, options) { return this._update(filter, update, false, options); }
        updateMany(filter, update, options) { return this._update(filter, update, true, options); }
        replaceOne(filter, document, options) { return this._update(filter, document, false, options); }
        update(filter, update, { multi = false, ...options } = {}) {
            return this._update(filter, update, multi, options);
        }

        _delete(q, limit, options) {
            const { n } = this._run("delete", { deletes: [{ q, limit, ...options }] });
            return { acknowledged: true, deletedCount: n };
        }

        deleteOne(filter, options) { return this._delete(filter, 1, options); }
        deleteMany(filter, options) { return this._delete(filter, 0, options); }
        remove(filter) { return this._delete(filter, 0); }

        findAndModify(options) { return this._run("findAndModify", options).value; }
        findOneAndUpdate(query, update, options) { return this.findAndModify({ query, update, ...options }); }
        findOneAndDelete(query, options) { return this.findAndModify({ query, remove: true, ...options }); }

        bulkWrite(operations) {
            for (const operation of operations) {
                const [[name, input]] = Object.entries(operation);
                const { document, filter, update, replacement, ...options } = input;
                if (name === "insertOne") this.insertOne(document);
                else if (name.startsWith("delete")) this[name](filter, options);
                else this[name](filter, update || replacement, options);
            }
            return { acknowledged: true };
        }

        // ---- reading

        find(filter = {}, projection = {}) {
            return new Cursor(this._database, { find: this._name, filter, projection });
        }

        findOne(filter, projection) {
            const found = this.find(filter, projection).limit(1).toArray();
            return found.length > 0 ? found[0] : null;
        }

        aggregate(pipeline = [], options = {}) {
            const stages = Array.isArray(pipeline) ? pipeline : [pipeline];
            return new Cursor(this._database, { aggregate: this._name, pipeline: stages, cursor: {}, ...options });
        }

        countDocuments(query = {}, options) { return this._run("count", { query, ...options }).n; }
        count(query, options) { return this.countDocuments(query, options); }
        estimatedDocumentCount() { return this._run("count").n; }
        distinct(key, query = {}) { return this._run("distinct", { key, query }).values; }

        // ---- indexes and the collection itself

        createIndexes(all, options) {
            const indexes = all.map((key) => ({ key, name: nameOfIndex(key), ...options }));
            this._run("createIndexes", { indexes });
            return indexes.map(({ name }) => name);
        }

        createIndex(keys, options) { return this.createIndexes([keys], options)[0]; }
        ensureIndex(keys, options) { return this.createIndex(keys, options); }
        getIndexes() { return new Cursor(this._database, { listIndexes: this._name }).toArray(); }
        dropIndex(index) { return this._run("dropIndexes", { index }); }
        dropIndexes(index = "*") { return this._run("dropIndexes", { index }); }

        drop() {
            this._run("drop");
            return true;
        }

        renameCollection(name, dropTarget = false) {
            const to = `${this._database}.${name}`;
            return run("admin", { renameCollection: this.getFullName(), to, dropTarget });
        }
    }

    // Resolves unknown properties as collection names.
    const named = (object) => new Proxy(object, {
        get: (_, name) => typeof name === "symbol" || name in object ? object[name] : object.getCollection(name),
    });

    const collection = (database, name) => named(new Collection(database, String(name)));

    // ---- databases

    class Database {
        constructor(name) { this._name = name; }

        getName() { return this._name; }
        toString() { return this._name; }
        getSiblingDB(name) { return database(name); }
        getSisterDB(name) { return database(name); }
        getCollection(name) { return collection(this._name, name); }
        getMongo() { return new Mongo(); }

        runCommand(command) {
            return run(this._name, typeof command === "string" ? { [command]: 1 } : command);
        }

        adminCommand(command) { return database("admin").runCommand(command); }
        hello() { return this.runCommand({ hello: 1 }); }
        version() { return this.runCommand({ buildInfo: 1 }).version; }
        // Init scripts have all privileges, so authentication is a no-op.
        auth() { return { ok: 1 }; }

        createCollection(name, options) { return this.runCommand({ create: name, ...options }); }
        createView(name, viewOn, pipeline, options) {
            return this.runCommand({ create: name, viewOn, pipeline, ...options });
        }

        getCollectionInfos(filter = {}) {
            return new Cursor(this._name, { listCollections: 1, filter }).toArray();
        }

        getCollectionNames() { return this.getCollectionInfos().map(({ name }) => name).sort(); }
        aggregate(pipeline) { return new Cursor(this._name, { aggregate: 1, pipeline, cursor: {} }); }
        dropDatabase() { return this.runCommand({ dropDatabase: 1 }); }

        createUser({ user, ...more }) { return this.runCommand({ createUser: user, ...more }); }
        updateUser(name, more) { return this.runCommand({ updateUser: name, ...more }); }
        changeUserPassword(name, pwd) { return this.updateUser(name, { pwd }); }
        dropUser(name) { return this.runCommand({ dropUser: name }); }
        getUsers() { return this.runCommand({ usersInfo: 1 }); }
        getUser(name) { return this.runCommand({ usersInfo: name }).users[0] || null; }
        grantRolesToUser(name, roles) { return this.runCommand({ grantRolesToUser: name, roles }); }
        revokeRolesFromUser(name, roles) { return this.runCommand({ revokeRolesFromUser: name, roles }); }

        createRole({ role, ...more }) { return this.runCommand({ createRole: role, ...more }); }
        updateRole(name, more) { return this.runCommand({ updateRole: name, ...more }); }
        dropRole(name) { return this.runCommand({ dropRole: name }); }
        getRole(name) { return this.runCommand({ rolesInfo: name }).roles[0] || null; }
        grantRolesToRole(name, roles) { return this.runCommand({ grantRolesToRole: name, roles }); }
        grantPrivilegesToRole(name, privileges) {
            return this.runCommand({ grantPrivilegesToRole: name, privileges });
        }
    }

    const database = (name) => named(new Database(String(name)));

    // ---- globals

    class Mongo {
        getDB(name) { return database(name); }
        getDBNames() { return run("admin", { listDatabases: 1, nameOnly: true }).databases.map(({ name }) => name); }
    }

    // Always connects to this server; only the database name in the address is used.
    function connect(address) {
        const [, name] = String(address).replace(/^mongodb:\/\//, "").split(/[/?]/);
        return database(name || "test");
    }

    const speaksForItself = (value) =>
        typeof value === "string" || value instanceof Database || value instanceof Collection;
    const print = (...values) => native.print(values.map((value) =>
        speaksForItself(value) ? String(value) : tojson(value)).join(" "));

    Object.assign(globals, {
        Mongo,
        db: database(first),
        use: (name) => { globals.db = database(name); },
        connect,
        Int32: NumberInt,
        Long: NumberLong,
        Decimal128: NumberDecimal,
        print,
        printjson: print,
        console: { log: print, info: print, warn: print, error: print, debug: print },
        process: { env: environment },
        _getEnv: (name) => environment[name],
        rs: {
            initiate: (configuration) => run("admin", { replSetInitiate: configuration }),
            status: () => run("admin", { replSetGetStatus: 1 }),
            conf: () => run("admin", { replSetGetConfig: 1 }).config,
        },
    });
})
