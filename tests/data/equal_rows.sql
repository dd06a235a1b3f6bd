-- One command in each line. SQLite's preupdate hook misses these changes, reports some that are undone, or differs between versions.
CREATE TABLE t (id INTEGER PRIMARY KEY, v UNIQUE, r REAL); INSERT INTO t VALUES (1, 'a', 1), (2, x'00', 2.5), (-3, NULL, 1e300)
INSERT INTO t VALUES (4, '', 3), (5, zeroblob(9000), 9007199254740993), (6, x'', -0.0)
UPDATE t SET r = r + 1
UPDATE t SET id = id + 100 WHERE id > 4
REPLACE INTO t VALUES (2, 'a', 7)
INSERT INTO t VALUES (9, 'a', 8) ON CONFLICT (v) DO UPDATE SET r = excluded.r
INSERT INTO t VALUES (10, 'b', 0), (11, 'a', 0) -- fails
INSERT OR FAIL INTO t VALUES (10, 'b', 0), (11, 'a', 0) -- fails
UPDATE t SET v = 'same' -- fails
ALTER TABLE t ADD COLUMN d DEFAULT 'late'; ALTER TABLE t ADD COLUMN e REAL DEFAULT 2
UPDATE t SET r = 0 WHERE id = 2; DELETE FROM t WHERE id = 4
UPDATE t SET d = NULL; UPDATE t SET r = 5 WHERE id = 10
BEGIN; DELETE FROM t; ROLLBACK; SAVEPOINT a; UPDATE t SET r = 1; SAVEPOINT b; UPDATE t SET r = 2; ROLLBACK TO b; RELEASE a
BEGIN; ALTER TABLE t DROP COLUMN r; UPDATE t SET d = 1; ROLLBACK; UPDATE t SET d = 2 WHERE id = 2
CREATE TABLE made AS SELECT * FROM t; CREATE TABLE twin AS SELECT * FROM t WHERE 0
INSERT INTO twin SELECT * FROM made; INSERT INTO twin SELECT * FROM made
DELETE FROM made
DROP TABLE twin; CREATE TABLE twin AS SELECT * FROM t WHERE id = 2
UPDATE twin SET r = 9; ALTER TABLE twin RENAME TO x; ALTER TABLE MADE RENAME TO twin; ALTER TABLE x RENAME TO made
CREATE TEMP TABLE t (v); INSERT INTO t VALUES (1); UPDATE main.t SET d = 3

-- Generated columns, and tables without rowids.
CREATE TABLE g (a AS (c + 1), id INTEGER PRIMARY KEY, b REAL AS (c * 2) STORED, c)
INSERT INTO g (c) VALUES (1), (2), (3)
UPDATE g SET c = c + 10 WHERE id < 3; DELETE FROM g WHERE id = 3
CREATE TABLE k (r REAL, name TEXT, n INTEGER UNIQUE, PRIMARY KEY (n DESC, name COLLATE NOCASE)) WITHOUT ROWID; CREATE INDEX everything ON k (n, name, r)
INSERT INTO k VALUES (1, 'a', '1'), (2, 5, 2), (3, 'c', 9007199254740993), (4, 'd', 4)
UPDATE k SET name = 'A' WHERE n = 1
UPDATE k SET name = 6, n = '7' WHERE n = 2
UPDATE k SET r = 0 WHERE name = 'c'
REPLACE INTO k VALUES (9, 'a', 1); UPDATE OR REPLACE k SET n = 4 WHERE n = 7
DELETE FROM k WHERE n = 4
CREATE TABLE p (k REAL PRIMARY KEY, v) WITHOUT ROWID; CREATE TABLE q (k REAL PRIMARY KEY, v) WITHOUT ROWID
INSERT INTO p VALUES (1, 1), (1.5, 2), ('text', 3), (x'01', 4)
REPLACE INTO p VALUES (1, 5); INSERT INTO q SELECT * FROM p
DELETE FROM p
CREATE TABLE gk (a AS (v + 1), k PRIMARY KEY, v) WITHOUT ROWID
INSERT INTO gk VALUES (1, 2), (3, 4)
UPDATE gk SET k = k + 10

-- Names, triggers and SQLite's own tables.
CREATE TABLE [a `"b] (_ROWID_, [c`d]); CREATE TABLE hidden (rowid, _rowid_, oid)
INSERT INTO [a `"b] VALUES (7, 1), (7, 2); INSERT INTO hidden VALUES (5, 5, 5)
UPDATE [a `"b] SET [c`d] = 3; UPDATE hidden SET oid = 6
CREATE TABLE audit (id INTEGER PRIMARY KEY AUTOINCREMENT, v); CREATE TRIGGER noted AFTER UPDATE ON g BEGIN INSERT INTO audit (v) VALUES (new.c); END
UPDATE g SET c = 0; ANALYZE
CREATE VIEW broken AS SELECT * FROM twin; DROP TABLE twin
CREATE VIRTUAL TABLE words USING fts5 (v); INSERT INTO words VALUES ('red')
INSERT INTO words VALUES ('green'); UPDATE t SET d = 4
CREATE VIRTUAL TABLE words_2 USING fts5 (v, content=''); CREATE TABLE Words_2_content AS SELECT 1 AS v
DROP TABLE words_2
DROP TABLE words_2_content
