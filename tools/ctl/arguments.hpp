// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_CTL_ARGUMENTS_HPP
#define PERDURE_TOOLS_CTL_ARGUMENTS_HPP

#include "../common/command_line.hpp"
#include "../common/plain_text.hpp"
#include "../inspect/url.hpp"
#include <perdure/replicated/ballot.hpp>
#include <perdure/world/detail/host_port.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <iterator>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// The command line of perdure-ctl, and its exit codes.
namespace ctl {

inline constexpr char usage[] = R"(perdure-ctl --at ADDRESS[,ADDRESS...] COMMAND [OPTION...]

Operates a running group or sharded state over its members' port. Their program must set the option remote_admin.

  status [--watch]                leader, roles, lag, versions, disks, snapshots, and what is wrong
  health                          tests the group; prints what is wrong, with an exit code for scripts
  can-stop ID [--wait]            whether the group keeps working without this member now
  member add ID ADDRESS           adds a running member, and waits until it votes; --observer: it never votes
  member update ID [ADDRESS]      gives a member another address, or another role: --observer, --voter
  member remove ID                removes a member, unless that would cost the majority
  node add ID ADDRESS             adds a node to a sharded state, or changes its address; --zone NAME and --weight NUMBER too
  node weight ID NUMBER           changes a node's share of the copies
  node drain ID                   moves all copies off a node, and waits until it may be switched off
  node rebalance                  spreads the copies evenly in a cluster that perdure 0.8.0 has founded
  recover [ID...] [--apply]       lets shards that have lost their majority continue from their best copies, which may lose
                                  commands. Name all nodes that do not run. Without --apply, it only prints what it would do
  hand-over [ID]                  lets this voter lead, or any other that has caught up
  snapshot [ID]                   takes a snapshot on this member, or on each in turn
  skip POSITION                   gives up the command at which the members have stopped, because it threw
  skipped                         the commands that the group has skipped unasked, with their records in hex
  confirm POSITION                forgets those up to this position, which ends their problem
  backup OUT                      copies all states to a new directory, or to s3://BUCKET/PREFIX; needs remote_backup too
  restore BACKUP DIRECTORY        makes the directory of a durable state, or of a new group's first member; it asks no member
    --time WHEN                   stops a continuous backup there, such as 2026-12-22T15:04:05Z
    --position N                  stops it after this entry
    --history N                   takes this history, not the newest
    --type NAME                   refuses the backup of another type of state
    --log-keys ID=FILE,...        the keys of an encrypted continuous backup, the newest first
    --continue-backup             lets the restored state take the continuous backup over; not for a drill or verify
    --node ID --nodes LIST        for a cluster's prefix: makes this node's directory. LIST has the new cluster's first nodes,
                                  each as ID[:ZONE[:WEIGHT]], between commas. --copies N (3) must also match the program
    --accept-lag                  takes shards that have not reached --time, lag the others, or lack their journals
    --shards N                    for a cluster's backup from perdure 0.8 that has another number than 64
  verify BACKUP                   restores into TMPDIR until it has read all records, and keeps nothing; options as for restore
  times BACKUP                    the histories, positions and times that can be restored; takes --log-keys and --shards

  --at ADDRESSES                  some members, as host:port; they name the others
  --group NAME                    the group, if several share the port, such as shard-7
  --cluster NAME                  the sharded_options::name, if it is set
  --secret FILE                   the group's secret; PERDURE_SECRET_FILE stands in for it
  --certificate FILE --key FILE --authorities FILE     in place of a secret, in PEM
  --admit-missing-role            accepts members whose certificates have no role
  --timeout SECONDS               300 for member add and update, node drain, recover, snapshot, --wait and each step of backup, else 30
  --json                          one JSON object a line

PERDURE_CTL_AT, _GROUP, _CLUSTER, _CERTIFICATE, _KEY and _AUTHORITIES stand in for the options of these names. S3 takes the usual
AWS_... variables, or the credential_process of AWS's profile.

Examples:
  perdure-ctl --at 10.0.0.1:7001,10.0.0.2:7001 status
  perdure-ctl --at 10.0.0.1:7001 can-stop 2 --wait && ssh node2 systemctl restart orders
  perdure-ctl --at 10.0.0.1:7001 member add 4 10.0.0.4:7001
  perdure-ctl --at 10.0.0.1:7001 backup s3://backups/orders/monday
  perdure-ctl restore s3://backups/orders/monday data-1

Exit codes: 0 done, healthy, or yes; 1 refused, unwell, or no; 2 the group is down (health); 3 no member could be asked, or
one reported an error; 4 the time ran out, but the change may still complete, and repeating it is safe; 64 wrong usage.
)";

enum class exit_code : std::uint8_t { yes, no, no_leader, error, timed_out, wrong_usage = 64 };

/// Ends the tool with a message that names the thing, the cause and the remedy.
struct failure : std::runtime_error {
    failure(exit_code c, std::string const& text) : std::runtime_error(text), code(c) {}
    exit_code code;
};

struct arguments {
    std::string command; ///< Such as "status" or "member add".
    perdure::member_id id = 0;
    std::vector<perdure::member_id> lost; ///< The operands of recover.
    std::string address, zone, cluster;
    std::optional<double> weight;
    std::vector<std::string> at;
    std::string backup, directory, time, log_keys, type;
    std::optional<std::uint64_t> position;
    std::uint32_t history = 0;
    std::string nodes;                    ///< Of a restored cluster; `id` is one of them.
    std::uint32_t shards = 0, copies = 0; ///< 0: not given.
    std::string group, secret, certificate, key, authorities;
    std::chrono::seconds timeout{};
    bool json = false, watch = false, wait = false, observer = false, voter = false;
    bool continues_backup = false, accepts_lag = false, admits_missing_role = false,
         applies = false;

    bool reads_backup() const
    {
        return command == "restore" || command == "verify" || command == "times";
    }
};

struct command_form {
    std::string_view name, operands;
    std::size_t least, most;
    std::string_view flags; ///< Each between blanks.
};
inline constexpr command_form commands[] = {
    {"status", "no argument", 0, 0, " --json --watch "},
    {"health", "no argument", 0, 0, " --json "},
    {"can-stop", "ID", 1, 1, " --json --wait "},
    {"member add", "ID ADDRESS", 2, 2, " --json --observer "},
    {"member update", "ID [ADDRESS]", 1, 2, " --json --observer --voter "},
    {"member remove", "ID", 1, 1, " --json "},
    {"node add", "ID ADDRESS", 2, 2, " --json "},
    {"node weight", "ID NUMBER", 2, 2, " --json "},
    {"node drain", "ID", 1, 1, " --json "},
    {"node rebalance", "no argument", 0, 0, " --json "},
    {"recover", "at most 1000 IDs", 0, 1000, " --json --apply "},
    {"hand-over", "[ID]", 0, 1, " --json "},
    {"snapshot", "[ID]", 0, 1, " --json "},
    {"skip", "POSITION", 1, 1, " --json "},
    {"skipped", "no argument", 0, 0, " --json "},
    {"confirm", "POSITION", 1, 1, " --json "},
    {"backup", "OUT", 1, 1, " --json "},
    {"restore", "BACKUP DIRECTORY", 2, 2, " --json --continue-backup --accept-lag "},
    {"verify", "BACKUP", 1, 1, " --json --accept-lag "},
    {"times", "BACKUP", 1, 1, " --json "},
};

inline void require(bool holds, std::string const& otherwise)
{
    if (!holds)
        throw failure(exit_code::wrong_usage, otherwise + "; see perdure-ctl --help");
}

template <class Number = std::uint32_t>
Number positive_number(std::string const& name, std::string const& text)
{
    auto const n = ::tool::detail::number_in<Number>(text).value_or(0);
    require(n != 0, name + " is '" + text + "', but must be a number from 1 to " +
                        std::to_string(~Number{0}));
    return n;
}

inline double weight_in(std::string const& name, std::string const& text)
{
    auto const weight = ::tool::detail::number_in<double>(text).value_or(0);
    require(weight > 0, name + " is '" + text + "', but must be a positive number, such as 1.5");
    return weight;
}

inline std::string checked_address(std::string const& name, std::string const& text)
{
    require(text.size() <= 255 && text.find('=') == std::string::npos &&
                perdure::detail::host_port().parse(text),
            name + " is '" + text + "', but must be host:port, such as 10.0.0.2:7001");
    return text;
}

inline ::tool::command_line command_line_of(std::vector<std::string> const& words)
try {
    return {words,
            {"--json", "--watch", "--wait", "--observer", "--voter", "--continue-backup",
             "--accept-lag", "--admit-missing-role", "--apply"},
            {"--at", "--group", "--secret", "--certificate", "--key", "--authorities", "--timeout",
             "--time", "--position", "--history", "--type", "--log-keys", "--node", "--nodes",
             "--copies", "--shards", "--cluster", "--zone", "--weight"}};
} catch (::tool::wrong_usage const& e) {
    throw failure(exit_code::wrong_usage, e.what() + std::string("; see perdure-ctl --help"));
}

/// Reads the command, its operands and its flags.
inline void parse_command(::tool::command_line const& given, arguments& a)
{
    auto const& words = given.operands;
    require(!words.empty(), "name a command, such as status");
    std::size_t const first =
        (words[0] == "member" || words[0] == "node") && words.size() > 1 ? 2 : 1;
    a.command = first == 2 ? words[0] + ' ' + words[1] : words[0];
    auto const* const form = std::ranges::find(commands, a.command, &command_form::name);
    require(form != std::end(commands), "there is no command '" + a.command + "'");
    for (auto const& [flag, value] : given.options)
        require(!value.empty() || form->flags.find(' ' + flag + ' ') != std::string_view::npos ||
                    flag == "--admit-missing-role",
                a.command + " has no option " + flag);
    auto const count = words.size() - first;
    for (auto const& word : words)
        require(!inspect::has_credentials(word), inspect::credentials_refusal(word));
    require(count >= form->least && count <= form->most,
            a.command + " takes " + std::string(form->operands));
    if (a.command == "backup" || a.reads_backup()) {
        a.backup = words[first];
        a.directory = words.back();
        require(!a.backup.empty() && !a.directory.empty(), "an argument is empty");
        require(a.backup.starts_with("s3://") || !inspect::looks_like_url(a.backup),
                inspect::url_refusal(a.backup) + ", or s3://BUCKET/PREFIX");
        require(count == 1 || !inspect::looks_like_url(a.directory),
                inspect::url_refusal(a.directory));
    } else if (a.command == "skip" || a.command == "confirm") {
        a.position = positive_number<std::uint64_t>("POSITION", words[first]);
    } else if (a.command == "recover") {
        for (auto i = first; i != words.size(); ++i)
            a.lost.push_back(positive_number("ID", words[i]));
    } else if (count >= 1) {
        a.id = positive_number("ID", words[first]);
        if (a.command == "node weight")
            a.weight = weight_in("NUMBER", words.back());
        else if (count == 2)
            a.address = checked_address("ADDRESS", words.back());
    }
    require(a.command == "node add" || (!given.has("--zone") && !given.has("--weight")),
            "only node add has --zone and --weight");
    a.zone = given.value("--zone");
    if (given.has("--weight"))
        a.weight = weight_in("--weight", given.value("--weight"));
    a.json = given.has("--json");
    a.applies = given.has("--apply");
    a.watch = given.has("--watch");
    a.wait = given.has("--wait");
    a.observer = given.has("--observer");
    a.voter = given.has("--voter");
    a.continues_backup = given.has("--continue-backup");
    require(!a.observer || !a.voter, "give either --observer or --voter");
    require(a.command != "member update" || count == 2 || a.observer || a.voter,
            "member update needs an ADDRESS, --observer or --voter");
}

/// Reads the options for a cluster's backup.
inline void parse_cluster_backup(::tool::command_line const& given, arguments& a)
{
    for (std::string const name : {"--node", "--nodes", "--copies"})
        require(!given.has(name) || a.command == "restore", "only restore has " + name);
    require(!given.has("--shards") || a.reads_backup(),
            "only restore, verify and times have --shards");
    for (auto const& [name, to] :
         {std::pair("--node", &a.id), {"--copies", &a.copies}, {"--shards", &a.shards}})
        if (given.has(name))
            *to = positive_number(name, given.value(name));
    a.nodes = given.value("--nodes");
    a.accepts_lag = given.has("--accept-lag");
}

/// @throws failure
inline arguments parse(std::vector<std::string> const& words)
{
    auto const given = command_line_of(words);
    auto const value_or_variable = [&given](char const* option, char const* name) {
        auto const* const variable = std::getenv(name);
        return given.value(option, variable != nullptr ? variable : "");
    };
    arguments a;
    parse_command(given, a);
    a.time = given.value("--time");
    a.log_keys = given.value("--log-keys");
    a.type = given.value("--type");
    for (std::string const name : {"--time", "--position", "--history", "--type", "--log-keys"})
        require(!given.has(name) ||
                    (a.reads_backup() && (a.command != "times" || name == "--log-keys")),
                "only restore and verify have " + name);
    if (auto const& text = given.value("--position"); !text.empty())
        a.position = positive_number<std::uint64_t>("--position", text);
    if (auto const& text = given.value("--history"); !text.empty())
        a.history = positive_number("--history", text);
    parse_cluster_backup(given, a);
    if (a.reads_backup())
        return a;
    std::istringstream list(value_or_variable("--at", "PERDURE_CTL_AT"));
    for (std::string address; std::getline(list, address, ',');)
        a.at.push_back(checked_address("an address in --at", address));
    require(!a.at.empty(), "name a member with --at or PERDURE_CTL_AT, such as --at 10.0.0.1:7001");
    a.group = value_or_variable("--group", "PERDURE_CTL_GROUP");
    require(a.group.size() <= 255, "--group has more than 255 bytes");
    a.cluster = value_or_variable("--cluster", "PERDURE_CTL_CLUSTER");
    require(a.cluster.size() <= 200, "--cluster has more than 200 bytes");
    require(a.group.empty() || (!a.command.starts_with("node ") && a.command != "recover"),
            a.command + " takes no --group");
    a.certificate = value_or_variable("--certificate", "PERDURE_CTL_CERTIFICATE");
    a.key = value_or_variable("--key", "PERDURE_CTL_KEY");
    a.authorities = value_or_variable("--authorities", "PERDURE_CTL_AUTHORITIES");
    require(a.key.empty() == a.certificate.empty() && a.key.empty() == a.authorities.empty(),
            "TLS needs all of --certificate, --key and --authorities");
    a.secret = value_or_variable("--secret", "PERDURE_SECRET_FILE");
    require(a.secret.empty() || a.key.empty(),
            "give either a secret (--secret, PERDURE_SECRET_FILE) or certificates, not both");
    a.admits_missing_role = given.has("--admit-missing-role");
    bool const is_slow = a.wait || a.command == "member add" || a.command == "member update" ||
                         a.command == "snapshot" || a.command == "backup" ||
                         a.command == "node drain" || a.command == "recover";
    a.timeout = std::chrono::seconds(
        positive_number("--timeout", given.value("--timeout", is_slow ? "300" : "30")));
    return a;
}

} // namespace ctl

#endif
