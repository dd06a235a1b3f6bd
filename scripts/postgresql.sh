# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Sourced by what runs a PostgreSQL of its own in the current directory, whose owner that becomes.

PATH+=$(printf ':%s' /usr/lib/postgresql/*/bin /usr/sbin)
postgresql_user=()
if [[ $(id -u) == 0 ]]; then # It does not run as root.
    postgresql_user=(setpriv --reuid postgres --regid postgres --init-groups)
fi

# postgresql_create [OPTION OF initdb...]
postgresql_create() {
    if [[ $(id -u) == 0 ]]; then chown postgres .; fi
    "${postgresql_user[@]}" initdb -D data -U postgres -A trust --locale C -E UTF8 "$@" >initdb.log 2>&1 || { cat initdb.log; return 1; }
}
# postgresql_start PORT [SETTING...]: on this machine only; returns when it takes connections.
postgresql_start() {
    local port=$1 settings
    shift
    settings=$(printf ' -c %s' listen_addresses=127.0.0.1 unix_socket_directories= dynamic_shared_memory_type=mmap "$@")
    "${postgresql_user[@]}" pg_ctl -D data -l log -w -o "-p $port $settings" start >/dev/null || { cat log; return 1; }
}
postgresql_stop() { "${postgresql_user[@]}" pg_ctl -D data -m "${1:-fast}" stop >/dev/null 2>&1; }

# pgbouncer_start PORT SERVER_PORT [USER...]: a PgBouncer in transaction mode. It also offers the database postgres under the name alias.
pgbouncer_start() {
    local i
    printf '"%s" ""\n' postgres "${@:3}" >pgbouncer.users
    cat >pgbouncer.ini <<INI
[databases]
alias = host=127.0.0.1 port=$2 dbname=postgres
* = host=127.0.0.1 port=$2
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $1
unix_socket_dir =
auth_type = trust
auth_file = pgbouncer.users
pool_mode = transaction
server_round_robin = 1
server_login_retry = 0
INI
    "${postgresql_user[@]}" pgbouncer pgbouncer.ini >>pgbouncer.log 2>&1 </dev/null &
    echo $! >pgbouncer.pid
    disown
    for (( i = 0; i != 300; ++i )); do
        if pg_isready -q -h 127.0.0.1 -p "$1" -U postgres; then return; fi
        sleep 0.1
    done
    cat pgbouncer.log
    return 1
}
pgbouncer_stop() { [[ ! -e pgbouncer.pid ]] || { kill -KILL "$(<pgbouncer.pid)"; rm pgbouncer.pid; }; }
