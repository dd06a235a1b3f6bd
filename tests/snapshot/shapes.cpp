// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// One release saves a snapshot, and the next one loads it into a changed type.

#include "snapshot/support.hpp"
#include "support/catch.hpp"
#include "support/test_data.hpp"
#include <perdure/durable/detail/snapshots/snapshot_cipher.hpp>
#include <perdure/snapshot/store.hpp>
#include <perdure/wal/aes_gcm.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/serialization/base_object.hpp>
#include <boost/serialization/split_free.hpp>
#include <boost/serialization/split_member.hpp>

#include <bit>
#include <cstdlib>
#include <format>
#include <functional>

namespace shapes_test {

using boost::serialization::make_nvp;
using perdure::errc;
using perdure::error_code;

template <class... T>
struct plain {
    std::tuple<T...> members;
    plain() = default;
    explicit plain(T... values) : members(std::move(values)...) {}
    void serialize(auto& archive, unsigned)
    {
        std::apply([&archive](auto&... m) { (..., void(archive & m)); }, members);
    }
    bool operator==(plain const&) const = default;
};

template <char First, char Second, class A = long, class B = A>
struct named {
    A first{};
    B second{};
    void serialize(auto& archive, unsigned)
    {
        char const names[2][2] = {{First, 0}, {Second, 0}};
        archive& make_nvp(names[0], first) & make_nvp(names[1], second);
    }
    bool operator==(named const&) const = default;
};

/// Three releases of one class, whose members have only their declared names.
struct paid_first {
    long paid = 0, owed = 0;
    void serialize(auto& archive, unsigned) { archive& paid& owed; }
    bool operator==(paid_first const&) const = default;
};
class owed_first {
public:
    explicit owed_first(long p = 0, long o = 0) : paid(p), owed(o) {}
    void serialize(auto& archive, unsigned) { archive& owed& paid; }
    bool operator==(owed_first const&) const = default;

private:
    friend perdure::member_access;
    long paid, owed;
};
struct renamed {
    long due = 0, paid = 0;
    void serialize(auto& archive, unsigned) { archive& paid& due; }
    bool operator==(renamed const&) const = default;
};

/// Alternatives with the same bytes.
template <char Name>
struct entry {
    long cents = 1;
    void serialize(auto& archive, unsigned) { archive& cents; }
    bool operator==(entry const&) const = default;
};
/// Only its last entry has the alternative `Last`.
template <char Last, char... Names>
std::vector<std::variant<entry<Names>...>> ledger()
{
    std::vector<std::variant<entry<Names>...>> all(100);
    all.back() = entry<Last>();
    return all;
}

/// The tag decides which member is saved.
template <class Whole = long>
struct tagged {
    bool is_whole = false;
    Whole whole = 0;
    double real = 0;
    void serialize(auto& archive, unsigned)
    {
        archive& is_whole;
        is_whole ? archive& make_nvp("whole", whole) : archive& make_nvp("real", real);
    }
    bool operator==(tagged const&) const = default;
};

/// Its `save` and `load` agree on the bytes, but on nothing else.
struct hand_written {
    double saved_as_bits = 0, loaded_as_bits = 0;
    std::pair<int, double> halves;
    std::array<long, 2> elements{};
    std::vector<double> list;

    void save(auto& archive, unsigned) const
    {
        archive << std::bit_cast<std::uint64_t>(saved_as_bits) << make_nvp("x", loaded_as_bits)
                << halves << elements << list;
    }
    void load(auto& archive, unsigned)
    {
        std::uint64_t bits = 0, size = 0;
        archive >> saved_as_bits >> bits >> halves.first >> halves.second >> elements[0] >>
            elements[1] >> size;
        loaded_as_bits = std::bit_cast<double>(bits);
        list.resize(static_cast<std::size_t>(size));
        for (auto& element : list)
            archive >> element;
    }
    BOOST_SERIALIZATION_SPLIT_MEMBER()
    bool operator==(hand_written const&) const = default;
};

/// Saves its number as a double, and loads the same bytes as an integer.
template <bool IsMember>
struct punning {
    double saved = 0;
    long loaded = 0;

    void save(auto& archive, unsigned) const { archive << saved; }
    void load(auto& archive, unsigned)
    {
        archive >> loaded;
        saved = std::bit_cast<double>(std::int64_t{loaded});
    }
    void serialize(auto& archive, unsigned version)
    {
        if constexpr (IsMember)
            boost::serialization::split_member(archive, *this, version);
        else
            boost::serialization::split_free(archive, *this, version);
    }
    bool operator==(punning const& other) const { return saved == other.saved; }
};
void save(auto& archive, punning<false> const& p, unsigned version)
{
    p.save(archive, version);
}
void load(auto& archive, punning<false>& p, unsigned version)
{
    p.load(archive, version);
}

struct skips_first {
    long second = 0;
    void serialize(auto& archive, unsigned)
    {
        long removed = 0;
        archive& removed& second;
    }
    bool operator==(skips_first const&) const = default;
};

/// Version 1 of a plain<long>.
enum class upgrade { properly, in_place, not_at_all };
template <upgrade How>
struct upgraded {
    double amount = 0;
    void serialize(auto& archive, unsigned version)
    {
        long old = 0;
        version == 0 && How == upgrade::properly ? archive& old : archive& amount;
        if (version == 0 && How != upgrade::not_at_all)
            amount = static_cast<double>(
                How == upgrade::properly ? old : std::bit_cast<std::int64_t>(amount));
    }
    bool operator==(upgraded const&) const = default;
};
struct upgraded_sign : plain<unsigned long> {};

struct base {
    base() = default;
    base(base const&) = default;
    base& operator=(base const&) = default;
    virtual ~base() = default;
    void serialize(auto&, unsigned) {}
};
template <class T>
struct derived : base {
    T value{};
    void serialize(auto& archive, unsigned)
    {
        archive& boost::serialization::base_object<base>(*this) & value;
    }
};
/// Two pointers to one object of a derived class.
template <class T, bool Registers = true>
struct graph {
    std::shared_ptr<base> first, second;
    explicit graph(T value = {})
    {
        auto const object = std::make_shared<derived<T>>();
        object->value = value;
        first = second = object;
    }
    void serialize(auto& archive, unsigned)
    {
        if constexpr (Registers)
            archive.template register_type<derived<T>>();
        archive& first& second;
    }
    T value() const { return dynamic_cast<derived<T> const&>(*second).value; }
    bool operator==(graph const& o) const { return first == second && value() == o.value(); }
};

/// Its first member throws after its bytes.
struct catches {
    struct thrower {
        long value = 0;
        void serialize(auto& archive, unsigned)
        {
            archive& value;
            throw std::runtime_error("thrown");
        }
    };
    thrower inner;
    void serialize(auto& archive, unsigned)
    {
        CHECK_THROWS_AS(archive & inner, std::runtime_error);
    }
    bool operator==(catches const& o) const { return inner.value == o.inner.value; }
};

} // namespace shapes_test

template <shapes_test::upgrade How>
struct boost::serialization::version<shapes_test::upgraded<How>> : boost::mpl::int_<1> {};
BOOST_CLASS_VERSION(shapes_test::upgraded_sign, 1)

namespace shapes_test {

/// Hides the types from the store, whose templates compile slowly.
struct erased_codec {
    std::function<void(perdure::portable_oarchive&)> save{};
    std::function<void(perdure::portable_iarchive&)> load{};
    std::uint32_t number = perdure::portable_codec::id();

    std::uint32_t id() const { return number; }
    static std::uint32_t version() { return 1; }
    static bool reads(std::uint32_t) { return true; }
    void encode(int, perdure::byte_sink& sink) const
    {
        perdure::portable_oarchive archive(sink);
        save(archive);
        archive.flush();
    }
    void decode(perdure::byte_source& source, int&) const
    {
        perdure::portable_iarchive archive(source);
        load(archive);
        if (archive.remaining() != 0)
            throw std::runtime_error("bytes are left over");
    }
};

enum verdict { silent, reported, refused, fails };

struct releases {
    // The codec of a save cannot load.
    perdure::snapshot_options options{.trial_load = [](perdure::byte_source&) {}};
    bool in_slices = false;
    std::uint32_t codec = perdure::portable_codec::id();
    temporary_directory directory{};
    std::string text{}; ///< Of the last load's report or refusal.

    perdure::snapshot_info save_by(erased_codec const& by)
    {
        boost::asio::io_context io;
        perdure::snapshot_store store(io, directory / "store", options);
        perdure::snapshot_info saved;
        auto const done = [&saved](error_code ec, perdure::snapshot_info const& info) {
            CHECK(!ec);
            saved = info;
        };
        auto const slices = [&by](perdure::portable_oarchive& ar) { return by.save(ar), false; };
        in_slices ? store.async_save_in_slices(slices, 1, done) : store.async_save(0, 1, by, done);
        io.run();
        codec = saved.codec;
        return saved;
    }
    verdict load_by(erased_codec const& by)
    {
        boost::asio::io_context io;
        error_code ec;
        auto const loaded =
            perdure::snapshot_store(io, directory / "store", options).load_newest<int>(ec, by);
        auto const& changes = loaded.report.changed_types;
        text = ec ? loaded.info.detail : changes.empty() ? "" : changes.front();
        CHECK(loaded.value.has_value() == !ec);
        CHECK(changes.size() <= 1);
        return ec == errc::wrong_type ? refused : ec ? fails : changes.empty() ? silent : reported;
    }

    template <class Old>
    perdure::snapshot_info save(Old const& value)
    {
        return save_by({.save = [&](auto& archive) { archive << value; }, .number = codec});
    }
    /// Checks that a value that loads is `right`.
    template <class New>
    verdict load(New const& right, bool must_be_right = true)
    {
        New value{};
        auto const result = load_by({.load = [&](auto& ar) { ar >> value; }, .number = codec});
        CHECK((result >= refused || !must_be_right || value == right));
        return result;
    }
};

template <class Old, class New>
verdict change(Old const& saved, New const& right)
{
    releases r;
    r.save(saved);
    return r.load(right);
}
template <class T>
verdict unchanged(T const& value)
{
    return change(value, value);
}

using std::optional;
using std::string;
using std::variant;
using std::vector;

TEST_CASE("shapes: a certain misreading is refused", "[snapshot][format]")
{
    CHECK(change(plain(10000L), plain(10000.0)) == refused);
    CHECK(change(plain(0.5), plain(0L)) == refused);
    CHECK(change(plain(7), plain(7.0F)) == refused);
    CHECK(change(plain(1, 2.0), plain(2.0, 1)) == refused);
    CHECK(change(plain(1.0F, 2.0F), plain(1.0)) == refused);
    CHECK(change(plain(vector{0L, 0L, 5L}), plain(vector{0.0, 0.0, 5.0})) == refused);
    CHECK(change(plain(std::map<long, long>{{1, 2}}), plain(std::map<long, double>{{1, 2}})) ==
          refused);
    CHECK(change(plain(optional(3L)), plain(optional(3.0))) == refused);
    CHECK(change(plain(variant<int, long>(3L)), plain(variant<int, double>(3.0))) == refused);
    CHECK(change(plain(plain(3L)), plain(plain(3.0))) == refused);
    CHECK(change(graph(3L), graph(3.0)) == refused);
    CHECK(change(plain(3L), upgraded<upgrade::not_at_all>{3}) == refused);

    CHECK(change(named<'a', 'b'>{1, 2}, named<'b', 'a'>{2, 1}) == refused);
    CHECK(change(named<'a', 'b', int, long>{1, 2}, named<'b', 'a', long, int>{2, 1}) == refused);
    CHECK(change(named<'a', 'b', string>{"x", "y"}, named<'b', 'a', string>{"y", "x"}) == refused);

    // The first objects prove nothing.
    CHECK(change(vector{plain(0L), plain(0L), plain(4L)}, vector<plain<double>>()) == refused);
    CHECK(change(vector<named<'a', 'b'>>{{5, 5}, {5, 6}}, vector<named<'b', 'a'>>()) == refused);
    CHECK(change(vector<tagged<>>{{false, 0, 1}, {true, 2, 0}}, vector<tagged<double>>()) ==
          refused);
}

TEST_CASE("shapes: a change that misreads nothing yet is reported", "[snapshot][format]")
{
    CHECK(change(plain(0L), plain(0.0)) == reported);
    CHECK(change(plain(vector<long>()), plain(vector<double>())) == reported);
    CHECK(change(plain(optional<long>()), plain(optional<double>())) == reported);
    CHECK(change(plain(7L), plain(7UL)) == reported);
    CHECK(change(plain(7LL), plain(7, 0)) == reported);
    CHECK(change(plain(std::array<char, 4>{0, 0, 0, 64}), plain(2.0F)) == reported);
    CHECK(change(named<'a', 'b'>{1, 2}, named<'x', 'y'>{1, 2}) == reported);
    CHECK(change(named<'a', 'b'>{1, 2}, named<'b', 'c'>{1, 2}) == reported);
    CHECK(change(named<'a', 'b'>{5, 5}, named<'b', 'a'>{5, 5}) == reported);
    CHECK(change(named<'a', 'b', plain<long>>{plain(5L), plain(5L)},
                 named<'b', 'a', plain<long>>{plain(5L), plain(5L)}) == reported);
    CHECK(change(graph(3L), graph(3UL)) == reported);
}

TEST_CASE("shapes: a program that loads rightly hears nothing", "[snapshot][format]")
{
    // No name of a class is stored, so each row also has a renamed class, or another compiler.
    CHECK(change(plain(1L, 2L), named<'a', 'b'>{1, 2}) == silent);
    CHECK(change(named<'a', 'b'>{1, 2}, plain(1LL, 2LL)) == silent);
    CHECK(change(plain('a'), plain<unsigned char>('a')) == silent);
    CHECK(change(plain(vector{1, 2}), plain(std::set{1, 2})) == silent);
    CHECK(change(plain(string("a")), plain(vector{'a'})) == silent);
    CHECK(change(plain(std::map<int, double>{{1, 2}}), plain(vector{std::pair(1, 2.0)})) == silent);
    CHECK(change(plain(variant<long>(3)), plain(variant<long, double>(3L))) == silent);
    CHECK(change(plain(variant<int, long>(3)), plain(variant<int, double>(3))) == silent);
    CHECK(change(plain(1.5, 2L), skips_first{2}) == silent);
    CHECK(change(skips_first{2}, plain(0.0, 2L)) == silent);
    CHECK(change(plain(3L), upgraded<upgrade::properly>{3}) == silent);
    CHECK(change(plain(3L), upgraded<upgrade::in_place>{3}) == silent);
    CHECK(change(plain(3L), upgraded_sign{plain(3UL)}) == silent);

    CHECK(unchanged(vector<tagged<>>{{true, 2, 0}, {false, 0, 1.5}, {true, 3, 0}}) == silent);
    CHECK(unchanged(vector(40, hand_written{1.5, 2.5, {3, 4.5}, {5, 6}, {7.5, 8.5}})) == silent);
    CHECK(unchanged(punning<true>{1.5}) == reported);
    CHECK(unchanged(punning<false>{1.5}) == reported);
    CHECK(unchanged(named<'a', 'a', long, double>{1, 2}) == silent);
    CHECK(unchanged(named<'a', 'b', std::monostate, long>{{}, 2}) == silent);
    CHECK(unchanged(vector<plain<variant<long, double>>>{
              plain<variant<long, double>>(1L), plain<variant<long, double>>(2.0)}) == silent);
    CHECK(unchanged(graph(3.5)) == silent);
    CHECK(unchanged(vector<catches>(40, {{7}})) == silent);
}

TEST_CASE("shapes: members have their declared names", "[snapshot][format]")
{
    releases r;
    r.save(paid_first{1, 2});
    CHECK(r.load(owed_first(1, 2)) == refused);
    CHECK_THAT(r.text,
               Catch::Contains("member 'owed' and member 'paid' were saved in another order"));
    CHECK(r.load(renamed{2, 1}) == reported);
    CHECK_THAT(r.text, Catch::Contains("member 'due' was saved with another name"));
    CHECK(r.load(plain(1L, 2L)) == silent);
    CHECK(change(plain(1L, 2L), paid_first{1, 2}) == silent); // As the shapes of 0.8.0.
    CHECK(change(paid_first{5, 5}, owed_first(5, 5)) == reported);
}

TEST_CASE("shapes: a stored alternative must keep its place", "[snapshot][format]")
{
    releases r;
    r.save(ledger<'b', 'a', 'b', 'c'>());
    CHECK(r.load(ledger<'b', 'a', 'x', 'b', 'c'>()) == refused);
    CHECK_THAT(r.text, Catch::Contains("would load a stored shapes_test::entry<(char)98> as"));
    CHECK(r.load(ledger<'c', 'a', 'c'>()) == refused);
    CHECK(r.load(ledger<'b', 'a', 'b', 'c', 'd'>()) == silent);
    CHECK(r.load(ledger<'y', 'x', 'y', 'c'>()) == silent);
    CHECK(r.load(ledger<'b', 'a', 'b', 'x', 'c'>()) == silent); // No `c` is stored.
}

TEST_CASE("shapes: the error names the class and the remedies", "[snapshot]")
{
    releases r;
    r.save(named<'a', 'b'>{1, 2});
    auto const before = test::names_in(r.directory / "store");
    REQUIRE(r.load(named<'a', 'b', long, double>()) == refused);
    for (auto const* const part :
         {"shapes_test::named<", "member 'b' reads a double where an integer",
          "BOOST_CLASS_VERSION", "accepts_changed_types"})
        CHECK(r.text.find(part) != string::npos);
    CHECK(test::names_in(r.directory / "store") == before);
    r.options.accepts_changed_types = true;
    CHECK(r.load(named<'a', 'b', long, double>(), false) == reported);

    CHECK_THROWS_AS(test::to_bytes(graph<short, false>()), boost::archive::archive_exception);
    CHECK_THROWS_WITH(test::to_bytes(graph<short, false>()),
                      Catch::Contains("BOOST_CLASS_EXPORT(shapes_test::derived<short>)"));
}

TEST_CASE("shapes: every kind of snapshot has them, also for its last bytes", "[snapshot][format]")
{
    releases r;
    r.in_slices = GENERATE(false, true);
    r.options.incremental.enabled = GENERATE(false, true);
    if (GENERATE(false, true)) {
        auto const keys = std::make_shared<perdure::aes_gcm_encryption>(
            1, perdure::aes_gcm_encryption::key{std::byte{1}});
        perdure::detail::with_keys_of({.encryption = keys}, r.options);
        r.options.encrypts = true;
    }
    string const text(GENERATE(std::size_t{5}, std::size_t{1'100'000}), 'x');
    r.save(plain(text, 7L));
    CHECK(r.load(plain(text, 7L)) == silent);
    CHECK(r.load(plain(text, 7.0)) == refused);
}

TEST_CASE("shapes: a user's codec has none", "[snapshot]")
{
    releases r{.codec = 1000};
    r.save(plain(7L));
    CHECK(r.load(plain(7.0), false) == silent);
}

TEST_CASE("shapes: names and alternatives have the bytes of their page", "[snapshot][format]")
{
    perdure::detail::shape_watch watch;
    perdure::memory_sink sink;
    shape_watch_of(sink) = &watch;
    perdure::portable_codec().encode(variant<paid_first, double>(paid_first{7, 0}), sink);
    string hex;
    for (auto const byte : watch.take_record())
        hex += std::format("{:02x}", std::to_integer<int>(byte));
    CHECK(hex == "000002009fe9c86d000073240ce100080102005e134d050101085e13c50000");
}

TEST_CASE("shapes: the header has the bytes of version 1.1", "[snapshot][format]")
{
    using sample = named<'a', 'b', long, vector<double>>;
    string const name = "snapshot-00000000000000000001.snap";
    string const golden = string(test_data) + "/snapshot/shapes-1.1.snap";
    releases r;
    r.save(sample{7, {0, 1.5}});
    auto now = test::read_file(r.directory / "store/" + name);
    if (std::getenv("PERDURE_WRITE_GOLDEN") != nullptr && !std::filesystem::exists(golden))
        test::write_file(golden, now);
    auto const released = test::read_file(golden);
    REQUIRE(released.size() == now.size());
    CHECK(
        std::ranges::equal(perdure::detail::shapes_in(now), perdure::detail::shapes_in(released)));
    test::write_file(r.directory / "store/" + name, released);
    CHECK(r.load(sample{7, {0, 1.5}}) == silent);
    CHECK(r.load(named<'a', 'b', long, vector<long long>>()) == refused);
}

} // namespace shapes_test
