// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "replicated/link/linked_peers.hpp"
#include "replicated/link/pair_of_peers.hpp"
#include "support/catch.hpp"
#include "support/hex.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/secret.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <memory>
#include <openssl/ssl.h>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <vector>

namespace {

using namespace linked_peers;
using perdure::secret_step;
using perdure::detail::tls_authentication;
using perdure::detail::tls_cipher;
using security = std::shared_ptr<perdure::stream_security const>;

/// The example of docs/formats/peer_link.md.
std::string const example = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

struct secret_files : temporary_directory {
    std::string with(std::string const& bytes)
    {
        auto name = *this / std::to_string(++count);
        std::ofstream(name, std::ios::binary) << bytes;
        return name;
    }
    int count = 0;
};

std::string tag_of(std::shared_ptr<perdure::detail::heartbeat_signer const> const& signer)
{
    if (!signer)
        return "unsigned";
    std::array<std::byte, perdure::detail::heartbeat_signer::tag_size> tag{};
    signer->sign(perdure::as_bytes("hello"), tag);
    return hex(tag);
}

std::shared_ptr<tls_authentication const> authentication_of(security const& s)
{
    return std::dynamic_pointer_cast<tls_authentication const>(s);
}

/// Passes the output of one side to the other, and returns the plain bytes that arrive.
std::string deliver(tls_cipher& from, tls_cipher& to)
{
    std::string all;
    std::array<char, 4096> plain{};
    asio::mutable_buffer const space(plain.data(), plain.size());
    for (auto rest = asio::buffer(from.output()); rest.size() != 0 && !to.error();) {
        auto const n = asio::buffer_copy(to.room(), rest);
        rest += n;
        to.received(n);
        while (auto const got = to.decrypt({&space, 1}))
            all.append(plain.data(), got);
    }
    from.output().clear();
    return all;
}

void shake_hands(tls_cipher& caller, tls_cipher& called)
{
    caller.dial();
    for (int i = 0; i != 2; ++i) {
        deliver(caller, called);
        deliver(called, caller);
    }
}

/// A client that has only OpenSSL and the format's page. Without a key, it expects certificates.
struct foreign_client final : tls_authentication {
    perdure::detail::openssl_ptr<SSL, SSL_free> begin(std::string const&) const override
    {
        perdure::detail::openssl_ptr<SSL_CTX, SSL_CTX_free> const c(SSL_CTX_new(TLS_method()));
        perdure::detail::openssl_ptr<SSL, SSL_free> made(SSL_new(c.get()));
        ssl = made.get();
        SSL_set_app_data(ssl, const_cast<foreign_client*>(this));
        SSL_set_max_proto_version(ssl, version);
        SSL_set_options(ssl, SSL_OP_ALLOW_NO_DHE_KEX);
        SSL_set1_groups_list(ssl, "X25519"); // With ML-KEM, a client sees no key of the server.
        SSL_set_msg_callback(
            ssl, [](int, int, int type, void const* message, std::size_t, SSL* s, void*) {
                if (type == SSL3_RT_HANDSHAKE)
                    of(s).messages.push_back(*static_cast<unsigned char const*>(message));
            });
        if (!key.empty())
            SSL_set_psk_client_callback(
                ssl, [](SSL* s, char const*, char* name, unsigned, unsigned char* to, unsigned) {
                    name[of(s).identity.copy(name, 64)] = '\0';
                    OPENSSL_hexstr2buf_ex(to, 32, nullptr, of(s).key.c_str(), '\0');
                    return 32U;
                });
        return made;
    }
    static foreign_client const& of(SSL* s)
    {
        return *static_cast<foreign_client const*>(SSL_get_app_data(s));
    }
    perdure::detail::peer_proof proof_in(SSL*) const override { return {}; }
    error_code error_of(unsigned long, bool) const override { return errc::malformed; }
    char const* refusal(bool) const override { return "plain"; }
    std::uint32_t records_per_key() const override { return 3; }

    std::string identity = "cfac1f0bf19ec51e4d85dbf6e31ae67c720ac2f8003d3e1934a2fba354fa91fb";
    std::string key = "07849f76bc3c7f58085a0251507136dabff9f4f94c5f72e24dc50f232ab56cac";
    int version = TLS1_3_VERSION;
    mutable SSL* ssl = nullptr;
    mutable std::vector<int> messages; ///< The types of those of the handshake, sent or received.
};

} // namespace

TEST_CASE("secret: a peer gets in exactly if the other side accepts the secret that it uses",
          "[replicated][asio]")
{
    secret_files files;
    auto const a = files.with(std::string(32, 'a')), b = files.with(std::string(32, 'b'));
    struct setting {
        security value;
        char uses;           // '-' is no secret. The new one of a change is b.
        std::string accepts; // Two during a change.
    };
    std::vector<setting> const all{
        {nullptr, '-', "-"},
        {perdure::trusted_network(), '-', "-"},
        {perdure::secret(a), 'a', "a"},
        {perdure::secret(b), 'b', "b"},
        {perdure::changing_secret(perdure::no_secret, b, secret_step::accept_new), '-', "-b"},
        {perdure::changing_secret(perdure::no_secret, b, secret_step::use_new), 'b', "-b"},
        {perdure::changing_secret(a, b, secret_step::accept_new), 'a', "ab"},
        {perdure::changing_secret(a, b, secret_step::use_new), 'b', "ab"}};
    for (auto const& called : all)
        for (auto const& caller : all) {
            CAPTURE(&called - all.data(), &caller - all.data());
            bool const gets_in = called.accepts.find(caller.uses) != std::string::npos;
            if (called.value && caller.value) {
                auto const tag = tag_of(caller.value->signers().front());
                CHECK(std::ranges::count(called.value->signers(), tag, tag_of) == int{gets_in});
            }
            pair_of_peers both(called.value, caller.value);
            CHECK(both.one.address().starts_with("127.0.0.1:"));
            CHECK(both.one.status().front().is_unproved == (called.accepts.size() == 2));
            if (gets_in) {
                REQUIRE(both.run_until([&] { return both.connected(); }));
                CHECK(both.one.status().front().is_unproved ==
                      (called.accepts.size() == 2 && caller.uses != 'b'));
                CHECK(both.two->status().front().is_unproved ==
                      (caller.accepts.size() == 2 && caller.uses != 'b'));
                continue;
            }
            std::string const another = "it uses another secret, or certificates (a copy with "
                                        "other line ends is another secret)";
            std::string const none = "it uses no secret";
            std::string const one = "it uses a secret or certificates, and this side uses neither";
            bool const is_called_plain = called.accepts == "-",
                       is_caller_plain = caller.uses == '-';
            auto const cause = " (" + error_code(errc::not_authentic).message() + "), ";
            CHECK(both.has_said("refused" + cause +
                                (is_called_plain   ? one
                                 : is_caller_plain ? none
                                                   : another)));
            CHECK(both.has_said("unreachable" + cause +
                                (is_called_plain   ? none
                                 : is_caller_plain ? one
                                                   : another)));
            CHECK_THAT(both.said, !Catch::Contains(": connected"));
        }
}

TEST_CASE("secret: messages of all sizes arrive, also on an accepted plain connection",
          "[replicated][asio]")
{
    secret_files files;
    auto const file = files.with(example);
    pair_of_peers both(perdure::changing_secret(perdure::no_secret, file, secret_step::use_new),
                       GENERATE(true, false) ? perdure::secret(file) : nullptr);
    REQUIRE(both.run_until([&] { return both.connected(); }));
    CHECK(both.exchanges_messages());
}

TEST_CASE(
    "secret: it works in a simulated World, and a close delivers what the socket has not taken",
    "[replicated][sim]")
{
    secret_files files;
    auto const secret = perdure::secret(files.with(example));
    simulation::options network;
    network.network.shortened_transfer = 0.3;
    auto const seed = GENERATE(range(1U, 11U));
    group g(2, network, seed);
    for (member_id id = 1; id <= 2; ++id) {
        auto o = g.options(id);
        o.security = secret;
        g.start(name(id), o);
    }
    REQUIRE(g.c.run_until([&] { return g.all_connected(); }, 5s));
    g.c.run_for(10ms);
    texts sent;
    for (std::size_t const size : {std::size_t{seed} * 9'000, std::size_t{seed % 2} * 300'000}) {
        if (size == 0)
            continue;
        CHECK(!g[1].try_send(2, text(size)));
        sent.push_back("1 " + text(size));
    }
    std::optional<error_code> closed;
    g[1].async_close([&](error_code ec) { closed = ec; });
    g.c.run_for(1s); // Less than the timeout for silence.
    CHECK(closed == error_code());
    CHECK((g.read(2) == sent));
}

TEST_CASE("secret: a record that arrives slowly is no silence", "[replicated][sim]")
{
    secret_files files;
    auto const secret = perdure::secret(files.with(example));
    group g(2, {.network = {.bytes_per_second = 4000}}); // A record takes twice `silence_max`.
    for (member_id id = 1; id <= 2; ++id) {
        auto o = g.options(id);
        o.security = secret;
        g.start(name(id), o);
    }
    REQUIRE(g.c.run_until([&] { return g.all_connected(); }, 20s));
    CHECK(!g[1].try_send(2, text(40'000)));
    g.c.run_for(15s);
    CHECK((g.read(2) == texts{"1 " + text(40'000)}));

    // A peer that stops within a record is silent.
    CHECK(!g[1].try_send(2, text(40'000)));
    g.c.run_for(1s);
    g.c.isolate(name(1));
    g.c.run_for(2100ms);
    CHECK(g[2].status().front().cause == errc::timed_out);
}

TEST_CASE("secret: the keys are those of the format's page, and nothing else opens a connection",
          "[replicated]")
{
    secret_files files;
    auto const secret = perdure::secret(files.with(example + '\n'));
    CHECK(tag_of(secret->signers().at(0)) == "569751c7ca90f04f008c6c719bb1b25f");

    auto const client = std::make_shared<foreign_client>();
    tls_cipher caller(client, {}), called(authentication_of(secret), {});
    SECTION("the right key")
    {
        shake_hands(caller, called);
        REQUIRE(called.is_open());
        CHECK(called.proof().has_new_secret);
        CHECK(SSL_get_cipher(client->ssl) == std::string("TLS_AES_128_GCM_SHA256"));
        EVP_PKEY* ephemeral = nullptr; // Although the client would do without.
        CHECK(SSL_get_peer_tmp_key(client->ssl, &ephemeral) == 1);
        EVP_PKEY_free(ephemeral);
        CHECK(std::ranges::count(client->messages, SSL3_MT_NEWSESSION_TICKET) == 0);

        std::string const head = "head", body(70'000, 'b');
        std::array const parts{asio::buffer(head), asio::buffer(head, 0), asio::buffer(body)};
        error_code ec;
        CHECK(caller.encrypt(parts, 1, ec) == 70'003);
        CHECK((deliver(caller, called) == "ead" + body));
        CHECK(std::ranges::count(client->messages, SSL3_MT_KEY_UPDATE) == 1); // Of 5 records.

        caller.encrypt(std::span(parts).first(1), 0, ec);
        caller.output().back() ^= 1;
        CHECK(deliver(caller, called).empty());
        CHECK(called.error() == errc::checksum_mismatch);
    }
    SECTION("anything else")
    {
        switch (GENERATE(0, 1, 2, 3)) {
        case 0:
            client->key.front() = '1';
            break;
        case 1:
            client->identity.front() = '1';
            break;
        case 2:
            client->key.clear();
            break;
        default:
            client->version = TLS1_2_VERSION;
        }
        shake_hands(caller, called);
        CHECK(called.error() == errc::not_authentic);
        CHECK_FALSE(called.is_open());
        CHECK_FALSE(caller.is_open());
    }
}

TEST_CASE("secret: a bad file is refused by name, and a final line break makes no difference",
          "[replicated]")
{
    secret_files files;
    auto const refuses = [](std::string const& file, std::string const& why) {
        CHECK_THROWS_WITH(perdure::secret(file),
                          Catch::StartsWith("the secret '" + file + "' " + why) &&
                              Catch::Contains("openssl rand -hex 32"));
    };
    CHECK_THROWS_WITH(perdure::secret(example),
                      Catch::StartsWith("the secret's file cannot be read (No such file") &&
                          !Catch::Contains(example));
    CHECK_THROWS_WITH(perdure::changing_secret(example, files.with(example), secret_step::use_new),
                      Catch::StartsWith("the previous secret's file") && !Catch::Contains(example));
    refuses(files.with(std::string(65, '\0')), "has only zeros");
    refuses("", "cannot be read");
    refuses(files.path(), "is a directory");
    auto const huge = files.with("");
    std::filesystem::resize_file(huge, 10'000'000);
    refuses(huge, "has more than 4096 bytes");

    std::string const raw(30, '\xfe');
    auto const tag = [&](std::string const& bytes) {
        return tag_of(perdure::secret(files.with(bytes))->signers().at(0));
    };
    refuses(files.with(raw + 'x'), "has only 31 of at least 32 bytes");
    for (std::string const end : {"", "\n", "\r\n"}) {
        refuses(files.with(end), "is empty");
        refuses(files.with(example.substr(0, 31) + end), "has only 31 of at least 32 bytes");
        refuses(files.with(text(4097) + end), "has more than 4096 bytes");
        for (auto const& good : {example, text(32), text(4096), raw + "x\n", raw + "x\r",
                                 raw + "\r\n", raw + std::string(2, '\0')})
            CHECK(tag(good + end) == tag(good));
    }
    CHECK(tag(text(4095) + 'a') != tag(text(4095) + 'b'));
    CHECK_THROWS_WITH(perdure::changing_secret(files.with(example), files.with(example + '\n'),
                                               secret_step::accept_new),
                      Catch::Contains("equals the previous one"));
    CHECK_THROWS_AS(perdure::changing_secret("", files.with(example), secret_step::use_new),
                    std::invalid_argument);
}
