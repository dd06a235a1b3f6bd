// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "replicated/link/pair_of_peers.hpp"
#include "support/catch.hpp"
#include "support/run_task.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/replicated/client.hpp>
#include <perdure/replicated/detail/group/network/group_message.hpp>
#include <perdure/replicated/detail/link/peer_rights.hpp>
#include <perdure/replicated/metrics.hpp>
#include <perdure/replicated/peer_link.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/replicated/tls.hpp>
#include <perdure/secret.hpp>
#include <perdure/workflow/work_pool.hpp>
#include <perdure/workflow/worker.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ssl.hpp>

#include <chrono>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/ui.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>
#include <optional>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

namespace asio = boost::asio;
using perdure::error_code;
using perdure::peer_link;
using perdure::peer_link_options;
using namespace std::chrono_literals;

namespace {

template <class T, void (*free)(T*)>
struct freed {
    void operator()(T* p) const { free(p); }
};
using key_ptr = std::unique_ptr<EVP_PKEY, freed<EVP_PKEY, EVP_PKEY_free>>;
using certificate_ptr = std::unique_ptr<X509, freed<X509, X509_free>>;

/// Signs certificates, and writes them to files.
class authority {
public:
    /// With a `root`, it is an intermediate authority.
    authority(std::string directory, std::string name, authority const* root = nullptr)
        : directory_(std::move(directory)),
          name_(std::move(name)),
          key_(EVP_EC_gen("P-256")),
          certificate_(sign(key_.get()))
    {
        if (root) {
            auto* const may_sign =
                X509V3_EXT_conf_nid(nullptr, nullptr, NID_basic_constraints, "critical,CA:TRUE");
            X509_set_version(certificate_.get(), 2);
            X509_add_ext(certificate_.get(), may_sign, -1);
            X509_EXTENSION_free(may_sign);
            X509_set_issuer_name(certificate_.get(),
                                 X509_get_subject_name(root->certificate_.get()));
            CHECK(X509_sign(certificate_.get(), root->key_.get(), EVP_sha256()) > 0);
        }
        write(file(".pem"), [&](FILE* f) { return PEM_write_X509(f, certificate_.get()); });
    }

    /// Has the role of that member.
    perdure::tls_files member(int id)
    {
        return member(std::to_string(id), "URI:perdure:member:" + std::to_string(id));
    }
    /// @param names  its alternative names, as "URI:perdure:client"
    perdure::tls_files member(std::string const& name, std::string const& names = {},
                              long seconds = 3600)
    {
        key_ptr const key(EVP_EC_gen("P-256"));
        auto const certificate = sign(key.get());
        X509_gmtime_adj(X509_getm_notAfter(certificate.get()), seconds);
        if (!names.empty()) {
            auto* const more =
                X509V3_EXT_conf_nid(nullptr, nullptr, NID_subject_alt_name, names.c_str());
            X509_set_version(certificate.get(), 2);
            X509_add_ext(certificate.get(), more, -1);
            X509_EXTENSION_free(more);
        }
        CHECK(X509_sign(certificate.get(), key_.get(), EVP_sha256()) > 0);
        perdure::tls_files files{file("-" + name + ".pem"), file("-" + name + ".key"),
                                 file(".pem")};
        write(files.certificate, [&](FILE* f) { return PEM_write_X509(f, certificate.get()); });
        write(files.key, [&](FILE* f) {
            return PEM_write_PrivateKey(f, key.get(), nullptr, nullptr, 0, nullptr, nullptr);
        });
        return files;
    }

private:
    std::string file(std::string const& end) const { return directory_ + "/" + name_ + end; }

    static void write(std::string const& path, std::function<int(FILE*)> const& print)
    {
        auto* const f = std::fopen(path.c_str(), "w");
        REQUIRE(f);
        CHECK(print(f) == 1);
        std::fclose(f);
    }

    certificate_ptr sign(EVP_PKEY* key)
    {
        certificate_ptr c(X509_new());
        ASN1_INTEGER_set(X509_get_serialNumber(c.get()), ++signed_);
        X509_gmtime_adj(X509_getm_notBefore(c.get()), -60);
        X509_gmtime_adj(X509_getm_notAfter(c.get()), 3600);
        auto const add_name = [](X509_NAME* to, std::string const& text) {
            X509_NAME_add_entry_by_txt(to, "CN", MBSTRING_ASC,
                                       reinterpret_cast<unsigned char const*>(text.c_str()), -1, -1,
                                       0);
        };
        add_name(X509_get_subject_name(c.get()),
                 name_ + (signed_ == 1 ? "" : std::to_string(signed_)));
        add_name(X509_get_issuer_name(c.get()), name_);
        X509_set_pubkey(c.get(), key);
        CHECK(X509_sign(c.get(), key_.get(), EVP_sha256()) > 0);
        return c;
    }

    std::string directory_, name_;
    key_ptr key_;
    long signed_ = 0;
    certificate_ptr certificate_;
};

} // namespace

TEST_CASE("tls: peers with certificates of one authority talk", "[replicated][asio]")
{
    temporary_directory const files;
    authority members(files.path(), "members");
    pair_of_peers both(perdure::tls(members.member(1)), perdure::tls(members.member(2)));
    INFO(both.said);
    REQUIRE(both.run_until([&] { return both.connected(); }));

    CHECK(both.exchanges_messages());

    std::optional<error_code> closed;
    both.one.async_close([&](error_code ec) { closed = ec; });
    CHECK(both.run_until([&] { return closed.has_value(); }));
    CHECK(closed == error_code());
}

TEST_CASE("tls: an intermediate authority admits its own members, and no others of its root",
          "[replicated][asio]")
{
    temporary_directory const files;
    authority company(files.path(), "company");
    authority orders(files.path(), "orders", &company);
    auto const member = orders.member(1);
    pair_of_peers both(perdure::tls(member), perdure::tls(orders.member(2)));
    CHECK(both.run_until([&] { return both.connected(); }));

    auto stranger = company.member(1);
    stranger.authorities = member.authorities;
    pair_of_peers apart(perdure::tls(stranger), perdure::tls(member));
    CHECK(apart.run_until(
        [&] { return apart.said.find("certificate verify failed") != std::string::npos; }));
    CHECK_FALSE(apart.connected());
}

TEST_CASE("tls: who has no certificate of the authority is kept out", "[replicated][asio]")
{
    temporary_directory const files;
    authority members(files.path(), "members"), others(files.path(), "others");
    auto const member = perdure::tls(members.member(1));
    auto stranger = members.member(2);
    auto const theirs = others.member(2);
    SECTION("of another authority, which it pretends not to mind")
    {
        stranger.certificate = theirs.certificate;
        stranger.key = theirs.key;
        pair_of_peers both(member, perdure::tls(stranger));
        CHECK_FALSE(both.run_until([&] { return both.connected(); }, 500ms));
        CHECK(both.run_until([&] {
            return both.said.find("refused (certificate verify failed") != std::string::npos;
        }));
        INFO(both.said);
        CHECK(both.said.find("peer 1 at 127.0.0.1") != std::string::npos);
        CHECK(both.said.find("unreachable") != std::string::npos);
        CHECK(both.said.find(": connected") == std::string::npos);
    }
    SECTION("none at all")
    {
        pair_of_peers both(member, nullptr);
        CHECK(both.has_said("it uses no certificate"));
        CHECK(both.has_said("it uses a secret or certificates, and this side uses neither"));
        CHECK(both.said.find(": connected") == std::string::npos);
    }
    SECTION("a secret in its place, whichever side calls")
    {
        std::ofstream(files / "secret") << std::string(32, 'x');
        auto const secret = perdure::secret(files / "secret");
        bool const calls = GENERATE(true, false);
        pair_of_peers both(calls ? member : secret, calls ? secret : perdure::tls(stranger));
        CHECK(both.has_said("it uses another secret, or certificates"));
        CHECK(both.said.find(": connected") == std::string::npos);
    }
    SECTION("the one that is called")
    {
        pair_of_peers both(perdure::tls(theirs), perdure::tls(members.member(2)));
        CHECK_FALSE(both.run_until([&] { return both.connected(); }, 500ms));
        INFO(both.said);
        CHECK(both.said.find("certificate verify failed") != std::string::npos);
    }
}

TEST_CASE("tls: servers of others may be at TLS 1.2, members not", "[replicated][asio]")
{
    temporary_directory const files;
    authority members(files.path(), "members");
    auto const server = members.member("server"); // Its certificate is for "members2".
    asio::ssl::context old(asio::ssl::context::tls_server);
    old.use_certificate_chain_file(server.certificate);
    old.use_private_key_file(server.key, asio::ssl::context::pem);
    SSL_CTX_set_max_proto_version(old.native_handle(), TLS1_2_VERSION);

    asio::io_context io(1);
    perdure::system_world const world(io);
    auto const streams =
        perdure::tls(members.member("client"))->over(perdure::detail::erase_streams(world));
    auto const connect = [&](std::unique_ptr<perdure::detail::stream_inside> made) {
        asio::ip::tcp::acceptor door(io, {asio::ip::address_v4::loopback(), 0});
        asio::ssl::stream<asio::ip::tcp::socket> called(io, old);
        door.async_accept(called.next_layer(), [&](error_code) {
            called.async_handshake(asio::ssl::stream_base::server, [](error_code) {});
        });
        perdure::detail::any_stream stream(std::move(made));
        error_code result = asio::error::in_progress;
        stream.async_connect(door.local_endpoint(), [&](error_code ec) { result = ec; });
        io.restart();
        io.run();
        return result;
    };
    CHECK(connect(streams->make_stream_to("members2")) == error_code());
    CHECK(connect(streams->make_stream()) != error_code());
    for (auto const* const other : {"members3", "127.0.0.1"})
        CHECK_THAT(connect(streams->make_stream_to(other)).message(),
                   Catch::Contains("certificate verify failed"));
}

TEST_CASE("tls: a role allows only its own id, and one that is not understood allows nothing",
          "[replicated]")
{
    using enum perdure::detail::peer_rights;
    using perdure::detail::rights_of;
    auto const guest = perdure::detail::first_guest_id;
    CHECK(rights_of({}, 3, false) == member);
    CHECK(rights_of({"spiffe://shop/orders"}, guest, true) == member);
    CHECK(rights_of({"spiffe://shop/orders", "perdure:member:3"}, 3, false) == member);
    CHECK(rights_of({"perdure:member:3"}, guest, true) == admin);
    CHECK(rights_of({"perdure:operator"}, guest, true) == admin);
    CHECK(rights_of({"Perdure:Client"}, guest, true) == client);
    for (auto const* const role : {"perdure:member:31", "perdure:client", "perdure:operator"}) {
        CHECK(rights_of({role}, 3, true) == none);
        CHECK(rights_of({role}, guest, false) == none);
    }
    for (auto const* const role :
         {"perdure:", "perdure:worker", "perdure:clients", "perdure:member:", "perdure:member:x"})
        CHECK(rights_of({role}, guest, true) == none);
    CHECK(rights_of({"perdure:client", "perdure:operator"}, guest, true) == none);
}

TEST_CASE("tls: a certificate cannot be a member that its role does not name", "[replicated][asio]")
{
    temporary_directory const files;
    authority members(files.path(), "members");
    perdure::tls_options const rules{.admits_missing_role = GENERATE(false, true)};
    auto const with = [&](std::string const& name, std::string const& role) {
        return perdure::tls(
            members.member(name, role.empty() ? "DNS:node" : "DNS:node,URI:perdure:" + role),
            rules);
    };
    std::string const wrong = GENERATE("member:3", "client", "operator", "");
    bool const calls = GENERATE(true, false);
    pair_of_peers both(with("1", calls ? "member:1" : wrong),
                       with("2", calls ? wrong : "member:2"));
    if (wrong.empty() && rules.admits_missing_role) {
        CHECK(both.run_until([&] { return both.connected(); }));
        return;
    }
    CHECK(both.run_until(
        [&] { return both.two->status().front().cause == perdure::errc::not_authentic; }));
    CHECK_THAT(both.said,
               Catch::Contains(calls ? "certificate of peer 2 lacks the role perdure:member:2"
                                     : "certificate of peer 1 lacks the role perdure:member:1"));
    CHECK_THAT(both.said, !Catch::Contains(": connected"));
}

namespace {

long doubled(long n)
{
    return 2 * n;
}

} // namespace

TEST_CASE("tls: a work pool needs a member's role, and its workers that or a worker's",
          "[replicated][asio]")
{
    temporary_directory const files;
    authority members(files.path(), "members");
    auto const with = [&](std::string const& name, std::string const& role, bool admits = false) {
        return perdure::tls(members.member(name, role.empty() ? "" : "URI:perdure:" + role),
                            {.admits_missing_role = admits});
    };
    using codec = perdure::archive_command_codec<long>;
    asio::io_context io(1);
    auto const run_until = [&](auto reached) {
        for (int i = 0; i != 24'000 && !reached(); ++i)
            io.run_for(5ms);
        REQUIRE(reached());
    };

    SECTION("the pool checks its workers")
    {
        bool const admits = GENERATE(false, true);
        std::string const role = GENERATE("", "member:2", "worker", "client", "operator");
        perdure::work_pool pool(
            io, {.listen = "127.0.0.1:0", .security = with("pool", "member:3", admits)});
        pool.open();
        perdure::worker worker(io, {.pool = pool.address(), .security = with("worker", role)});
        worker.add("double", doubled);
        worker.open();
        std::optional<long> result;
        test::run_task(pool, "double", codec::encode(21),
                       [&](perdure::workflow_result const& r) { result = r.get<long>(); });
        run_until([&] { return result || pool.status().refusal.ends_with("perdure:worker"); });
        bool const is_admitted = role.empty() ? admits : role == "member:2" || role == "worker";
        CHECK(result.value_or(0) == (is_admitted ? 42 : 0));
    }
    SECTION("a worker checks its pool")
    {
        using perdure::detail::pool_security;
        using enum perdure::detail::peer_rights;
        CHECK(pool_security::rights_of({"perdure:member:2"}, false) == member);
        for (auto const* const role : {"perdure:worker", "perdure:client", "perdure:member:x"})
            CHECK(pool_security::rights_of({role}, false) == none);
        CHECK(pool_security::rights_of({"perdure:worker", "perdure:client"}, true) == none);
    }
}

TEST_CASE("tls: a renewed certificate needs no restart, and half a renewal changes nothing",
          "[replicated][asio]")
{
    namespace fs = std::filesystem;
    temporary_directory const files;
    authority members(files.path(), "members");
    auto const expired = members.member("old", "", -30), renewed = members.member("new", "", 7200);
    auto const own = perdure::tls(expired, {.admits_missing_role = true});
    auto const other = perdure::tls(members.member("other"), {.admits_missing_role = true});
    auto const old_end = own->expires().value();
    CHECK(old_end < std::chrono::system_clock::now());
    bool const calls = GENERATE(true, false);
    pair_of_peers both(calls ? other : own, calls ? own : other);
    REQUIRE(both.run_until([&] { return both.said.find("unreachable") != std::string::npos; }));

    auto const replace = [](std::string const& from, std::string const& to) {
        fs::last_write_time(from, fs::last_write_time(to) + 1s); // They were made in one moment.
        fs::rename(from, to);
    };
    replace(renewed.certificate, expired.certificate);
    CHECK(own->expires() == old_end);
    CHECK_THAT(own->renewal_error(), Catch::Contains("tls_files::key"));
    CHECK_FALSE(both.run_until([&] { return both.connected(); }, 200ms));
    replace(renewed.key, expired.key);
    CHECK(both.run_until([&] { return both.connected(); }));
    CHECK(own->renewal_error().empty());
    fs::remove(expired.key);
    CHECK_THAT(own->renewal_error(), Catch::StartsWith("tls_files::key is '" + expired.key));
    CHECK(own->expires() > std::chrono::system_clock::now());
    CHECK(own->expires() <= std::chrono::system_clock::now() + 1h); // The authority ends first.
}

TEST_CASE("tls: a renewal does not ask for the pass phrase of a key", "[replicated][asio]")
{
    temporary_directory const files;
    authority members(files.path(), "members");
    auto const own = members.member("own");
    auto const security = perdure::tls(own);
    key_ptr const key(EVP_EC_gen("P-256"));
    std::string phrase = "secret";
    auto* const f = std::fopen(own.key.c_str(), "w");
    REQUIRE(f);
    CHECK(PEM_write_PrivateKey(f, key.get(), EVP_aes_128_cbc(), nullptr, 0, nullptr,
                               phrase.data()) == 1);
    std::fclose(f);

    static int prompts = 0;
    std::unique_ptr<UI_METHOD, freed<UI_METHOD, UI_destroy_method>> const terminal(
        UI_create_method("counts prompts"));
    UI_method_set_reader(terminal.get(), [](UI*, UI_STRING*) {
        ++prompts;
        return 0;
    });
    auto const* const usual = UI_get_default_method();
    UI_set_default_method(terminal.get());
    CHECK_THAT(security->renewal_error(), Catch::Contains("tls_files::key"));
    UI_set_default_method(usual);
    CHECK(prompts == 0);
}

TEST_CASE("tls: a file that cannot be used is named", "[replicated][asio]")
{
    temporary_directory const files;
    authority members(files.path(), "members");
    auto const refused = [](perdure::tls_files const& f) {
        try {
            perdure::tls(f);
        } catch (boost::system::system_error const& e) {
            return std::string(e.what());
        }
        return std::string();
    };
    auto good = members.member(1);
    CHECK(refused(good).empty());
    auto bad = good;
    bad.key = "nowhere.key";
    CHECK(refused(bad).starts_with("tls_files::key is 'nowhere.key'"));
    bad = good;
    bad.authorities = good.key;
    CHECK(refused(bad).starts_with("tls_files::authorities is '" + good.key));
    bad = good;
    bad.key = members.member(2).key; // Of another certificate.
    CHECK(refused(bad).starts_with("tls_files::key is"));
}

namespace {

struct sum {
    static constexpr bool exactly_once = true;
    long value = 0;
    long apply(long by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

} // namespace

TEST_CASE("tls: a replicated state over it", "[replicated][asio]")
{
    temporary_directory const files;
    authority members(files.path(), "members");
    asio::io_context io(1);
    std::vector<std::unique_ptr<perdure::replicated<sum, long>>> all;
    std::vector<perdure::member_address> listed;
    int open = 0;
    {
        std::vector<std::unique_ptr<peer_link>> taken; // Three free ports.
        for (perdure::member_id id = 1; id <= 3; ++id) {
            taken.push_back(std::make_unique<peer_link>(
                io, peer_link_options{.self = id, .listen = "127.0.0.1:0"}));
            taken.back()->open();
            listed.push_back({id, taken.back()->address()});
        }
    }
    for (auto const& m : listed) {
        auto const name = std::to_string(m.id);
        perdure::replicated_options o{
            .directory = files.path() + "/" + name, .self = m.id, .members = listed};
        o.network.security = perdure::tls(members.member(static_cast<int>(m.id)));
        all.push_back(std::make_unique<perdure::replicated<sum, long>>(io, std::move(o)));
        all.back()->async_open([&](error_code ec, auto const& r) {
            INFO(r);
            CHECK(!ec);
            ++open;
        });
    }
    while (open != 3)
        io.run_one();
    std::optional<long> total;
    all[1]->async_execute(5, [&](error_code ec, long now) {
        CHECK(!ec);
        total = now;
    });
    for (int i = 0; i != 2000 && !total; ++i)
        io.run_for(5ms);
    CHECK(total == 5);
}

TEST_CASE("tls: a client's certificate gives commands, and cannot change the group",
          "[replicated][asio]")
{
    namespace group = perdure::detail::group_message;
    temporary_directory const files;
    authority members(files.path(), "members");
    asio::io_context io(1);
    auto const run_until = [&](auto reached) {
        for (int i = 0; i != 4000 && !reached(); ++i)
            io.run_for(5ms);
        return reached();
    };
    bool const is_shared = GENERATE(false, true);
    auto const connections = [is_shared] {
        return is_shared ? std::make_shared<perdure::shared_connections>() : nullptr;
    };
    perdure::replicated_options o{.directory = files.path() + "/1",
                                  .self = 1,
                                  .members = {{1, "127.0.0.1:0"}},
                                  .group = "sums",
                                  .connections = connections()};
    auto const own = o.network.security = perdure::tls(members.member(1));
    perdure::replicated<sum, long> member(io, std::move(o));
    member.async_open([](error_code ec, auto const&) { CHECK(!ec); });
    REQUIRE(run_until([&] { return member.status().leader == 1; }));
    std::vector<perdure::member_address> const listed{{1, member.address()}};

    perdure::metric_set metrics;
    perdure::collect_metrics(metrics, member, "sums");
    std::ostringstream text;
    text << metrics;
    CHECK_THAT(
        text.str(),
        Catch::Contains("perdure_group_certificate_expiry_timestamp_seconds{name=\"sums\"} " +
                        std::to_string(own->expires().value().time_since_epoch().count())));

    auto const security = perdure::tls(members.member("c", "URI:perdure:client"));
    perdure::replicated_client<sum, long> client(io, {.members = listed,
                                                      .group = "sums",
                                                      .network = {.security = security},
                                                      .connections = connections()});
    client.async_execute(5, [](error_code ec, long) { CHECK(!ec); });
    REQUIRE(run_until([&] { return member.state().value == 5; }));

    // A request to add a member, as members send it to their leader, and then a hello.
    peer_link guest(io, {.self = perdure::detail::first_guest_id,
                         .cluster = is_shared ? "perdure groups" : "sums",
                         .peers = listed,
                         .security = security,
                         .guest = true});
    guest.open();
    REQUIRE(run_until([&] { return guest.status().front().connected; }));
    auto const send = [&](std::uint8_t number, std::vector<std::byte> message) {
        if (is_shared)
            message.insert(message.begin(), {std::byte{number}, {}, {}, {}});
        REQUIRE(!guest.try_send(1, message));
    };
    if (is_shared)
        send(0, group::encode(group::group_list{{"sums", 1}}));
    send(1, group::encode(group::forwarded_change{
                1, {.who = 2, .role = perdure::member_role::observer, .address = "127.0.0.1:0"}}));
    send(1, group::begin(group::kind::hello));
    bool is_welcome = false;
    std::function<void()> receive = [&] {
        guest.async_receive([&](error_code ec, perdure::peer_message const& m) {
            std::size_t const at = is_shared ? 4 : 0;
            is_welcome = !ec && m.bytes.size() > at && m.bytes[at] == std::byte{10} &&
                         (!is_shared || m.bytes[0] == std::byte{1});
            if (!ec && !is_welcome)
                receive();
        });
    };
    receive();
    REQUIRE(run_until([&] { return is_welcome; }));
    client.async_execute(
        1, [](error_code ec, long) { CHECK(!ec); }); // It follows the change in the log.
    REQUIRE(run_until([&] { return member.state().value == 6; }));
    CHECK(member.status().members.size() == 1);

    std::string said;
    perdure::replicated_client<sum, long> stranger(
        io, {.members = listed,
             .group = "sums",
             .network = {.security = perdure::tls(members.member("without a role")),
                         .on_event = [&](auto const& e) { said += to_string(e); }},
             .connections = connections()});
    stranger.async_execute(1, [](error_code ec, long) { CHECK(ec); });
    CHECK(run_until([&] { return said.find("lacks the role perdure:client") != said.npos; }));
    CHECK(member.state().value == 6);
}
