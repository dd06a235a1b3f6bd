// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Types that lose a value between their save and their load, and similar ones that do not.

#include "snapshot/hard_types.hpp"
#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/snapshot/store.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/serialization/base_object.hpp>

#include <list>
#include <map>
#include <set>
#include <unordered_map>

namespace members_test {

using Catch::Contains;
using perdure::class_version;
using perdure::error_code;
using table = std::map<int, int>;

template <class Archive>
constexpr bool loads = std::remove_reference_t<Archive>::is_loading::value;

/// Saves with a trial load. Returns the reason of a refusal or a doubt; empty if there is none.
template <class T>
std::string refusal(T const& value, perdure::class_versions written = {})
{
    temporary_directory const directory;
    boost::asio::io_context io;
    perdure::snapshot_store store(
        io, directory.path(),
        {.trial_load = perdure::trial_load_of<T>(), .written_versions = std::move(written)});
    std::string why = "it has not completed";
    store.async_save(value, [&](error_code ec, perdure::snapshot_info const& info) {
        why = (ec ? "refused: " : "") + info.detail;
    });
    io.run();
    return why;
}

template <class Member>
struct forgets {
    int saved = 0;
    Member member{};
    void serialize(auto& archive, unsigned) { archive& saved; }
};
struct marked {
    table cache, more;
    mutable int hits = 0;
    void serialize(auto& archive, unsigned) { perdure::unsaved(archive, cache, more); }
};
struct conditional {
    bool has = false;
    std::string text;
    void serialize(auto& archive, unsigned)
    {
        archive& has;
        if (has)
            archive& text;
    }
};
/// Its owner restores the members that it leaves out.
struct indexed {
    std::unordered_map<int, forgets<short>> rows;
    std::set<int> index;
    void serialize(auto& archive, unsigned)
    {
        archive& rows;
        if constexpr (loads<decltype(archive)>)
            for (auto& [id, row] : rows)
                row.member = static_cast<short>(*index.insert(id).first);
    }
};

TEST_CASE("members: each hard type compiles and passes", "[snapshot]")
{
    REQUIRE(hard_types::round_trips.size() >= 25);
    for (auto const round_trip : hard_types::round_trips)
        CHECK_NOTHROW(round_trip());
}

/// Has constructors, and private members.
class payment {
public:
    payment() = default;
    explicit payment(long cents) : cents_(cents) {}
    void serialize(auto& archive, unsigned) { archive& to_; }

private:
    friend perdure::member_access;
    std::string to_;
    long cents_ = 0;
};
struct with_array {
    short limits[3]{};
    void serialize(auto&, unsigned) {}
};
/// It passes all its members at once.
struct heir : marked {
    void serialize(auto& archive, unsigned)
    {
        archive& boost::serialization::base_object<marked>(*this);
    }
};

TEST_CASE("members: a store saves a value with a forgotten one, and names it", "[snapshot]")
{
    CHECK_THAT(refusal(forgets<long>{1, 2}),
               Catch::StartsWith("class members_test::forgets<long> loses its member 'member'"));
    CHECK_THAT(refusal(payment(500)), Contains("payment loses its member 'cents_'"));
    CHECK_THAT(refusal(with_array{{0, 0, 1}}), Contains("loses its member 'limits'"));
    CHECK(!refusal(forgets<payment>{1, payment(5)}).empty());
    CHECK(!refusal(forgets<std::variant<int, long>>{1, 0L}).empty());
    CHECK(!refusal(forgets<std::string>{1, "a"}).empty());
    CHECK(!refusal(forgets<table>{1, {{1, 2}}}).empty());
    CHECK(!refusal(forgets<hard_types::base>{1, {2}}).empty());

    auto const among_many = [](auto const& many) {
        CHECK(refusal(many).empty());
        for (auto const place : {2501, 4999}) {
            auto changed = many;
            std::next(changed.begin(), place)->member = 1;
            CHECK(!refusal(changed).empty());
        }
    };
    among_many(std::vector<forgets<long>>(5000));
    among_many(std::vector<forgets<char>>(5000));
    among_many(std::list<forgets<long>>(5000));
}

TEST_CASE("members: a hollow container is only a doubt", "[snapshot]")
{
    using index = std::map<int, std::set<int>>;
    CHECK_THAT(refusal(forgets<index>{1, {{1, {}}}}), Contains("entries are all empty"));
    CHECK_THAT(refusal(forgets<table>{1, {{1, 0}}}), Contains("entries are all empty"));
    CHECK_THAT(refusal(forgets<index>{1, {{1, {}}, {2, {0}}}}), Contains("loses its member"));
    CHECK_THAT(refusal(forgets<std::vector<int>>{1, {0}}), Contains("loses its member"));
}

/// Counts its saves.
struct flagged {
    static inline std::size_t saves = 0;
    long saved = 0;
    bool is_dirty = false;
    void serialize(auto& archive, unsigned)
    {
        archive& saved;
        saves += !loads<decltype(archive)>;
    }
};

TEST_CASE("members: one that keeps its initial value costs no second save", "[snapshot]")
{
    CHECK(refusal(std::vector<flagged>(1000)).empty());
    CHECK(flagged::saves == 1000);
}

TEST_CASE("members: those that are left out on purpose pass", "[snapshot]")
{
    CHECK(refusal(marked{{{1, 2}}, {}, 3}).empty());
    CHECK(refusal(heir{{{}, {{1, 2}}, 3}}).empty());
    CHECK(refusal(forgets<std::vector<int*>>{1, {&hard_types::global}}).empty());

    std::vector<conditional> many(100, {false, "stale"});
    many.back().has = true;
    CHECK(refusal(many).empty());

    indexed all;
    for (short id = 0; id != 100; ++id)
        all.rows[id].member = id;
    all.index = {-1}; // The load builds another one.
    CHECK(refusal(all).empty());
}

/// It is no aggregate, and sets its new field whenever the version is the old one.
class limit {
public:
    explicit limit(std::int64_t cents = 0, std::int64_t most = 0, std::string note = {})
        : cents_(cents), most_(most), note_(std::move(note))
    {
    }
    void serialize(auto& archive, unsigned version)
    {
        if (version == 0) {
            auto narrow = static_cast<int>(cents_);
            archive& narrow;
            cents_ = narrow;
            most_ = 100;
            perdure::unsaved(archive, note_);
        } else {
            archive& cents_& most_& note_;
        }
    }

private:
    std::int64_t cents_, most_;
    std::string note_;
};
struct tenant {
    long requests = 0, traffic = 0;
    void serialize(auto& archive, unsigned version)
    {
        archive& requests;
        if (version >= 1)
            archive& traffic;
    }
};

} // namespace members_test
BOOST_CLASS_VERSION(members_test::limit, 1)
BOOST_CLASS_VERSION(members_test::tenant, 1)
namespace members_test {

TEST_CASE("members: an older version must not drop a filled field", "[snapshot]")
{
    perdure::class_versions const old{class_version::of<limit>(0)};
    CHECK_THAT(refusal(limit(5, 7), old),
               Catch::StartsWith("refused") && Contains("version 0, which drops value 2"));
    CHECK(!refusal(limit(std::int64_t{1} << 40), old).empty());
    CHECK(refusal(limit(5, 0, "may be dropped"), old).empty());
    CHECK(refusal(limit(5, 100), old).empty());
    CHECK(refusal(limit(5, 7)).empty());
    CHECK_THROWS_WITH(refusal(limit(), {class_version::of<table>(0)}),
                      Contains("snapshot_options::written_versions"));
}

TEST_CASE("members: a store writes the old version until it has loaded a newer one", "[snapshot]")
{
    temporary_directory const directory;
    // Returns the size of the value that it has saved.
    auto const deployment = [&](bool is_first, long more_traffic, long expected) {
        boost::asio::io_context io;
        perdure::snapshot_options options;
        if (is_first)
            options.written_versions = {class_version::of<tenant>(0)};
        perdure::snapshot_store store(io, directory.path(), options);
        auto value = store.load_newest<tenant>().value.value_or(tenant());
        CHECK(value.traffic == expected);
        value.traffic += more_traffic;
        std::uint64_t size = 0;
        store.async_save(value, [&](error_code ec, perdure::snapshot_info const& info) {
            CHECK(!ec);
            size = info.size;
        });
        io.run();
        return size;
    };
    auto const old_size = deployment(true, 0, 0);
    CHECK(deployment(false, 0, 0) > old_size);
    deployment(false, 500, 0);
    deployment(true, 0, 500);
    deployment(false, 0, 500);
}

long static_counter = 0;
long& heap_counter()
{
    static auto const counter = std::make_unique<long>();
    return *counter;
}
enum class counter_in { static_storage, heap, local };
template <counter_in Where>
struct numbered {
    static inline int loads_ended = 0;
    void serialize(auto& archive, unsigned)
    {
        long local = 0;
        auto& counter = Where == counter_in::static_storage ? static_counter
                        : Where == counter_in::heap         ? heap_counter()
                                                            : local;
        archive& counter;
        loads_ended += loads<decltype(archive)>;
        if constexpr (!loads<decltype(archive)>)
            ++counter; // The live process continues.
    }
};

/// Its archive is not perdure's, so nothing could stop its trial.
struct counter_codec : perdure::portable_codec {
    void encode(int const&, perdure::byte_sink&) const { ++static_counter; }
    void decode(perdure::byte_source&, int&) const { static_counter = 0; }
};

TEST_CASE("members: a store tries no other codec unasked", "[snapshot]")
{
    static_counter = 0;
    temporary_directory const directory;
    boost::asio::io_context io;
    perdure::snapshot_store store(io, directory.path());
    store.async_save(1, 0, counter_codec(), [](error_code ec, auto const&) { CHECK(!ec); });
    io.run();
    CHECK(static_counter == 1);
}

TEST_CASE("members: a trial loads into no shared variable", "[snapshot]")
{
    static_counter = heap_counter() = 0;
    CHECK_THAT(refusal(numbered<counter_in::static_storage>()),
               Catch::StartsWith("the trial load was skipped"));
    CHECK(static_counter == 1);
    CHECK_THAT(refusal(numbered<counter_in::heap>()),
               Catch::StartsWith("the trial load was skipped"));
    CHECK(heap_counter() == 1);
    CHECK(refusal(numbered<counter_in::local>()).empty());
    CHECK(numbered<counter_in::local>::loads_ended != 0);
}

/// By its last row, the trial has accepted many values on the heap and on the stack.
template <counter_in Where>
struct numbered_late {
    struct row {
        long value = 0;
        void serialize(auto& archive, unsigned)
        {
            long copy = value;
            archive& value& copy;
        }
    };
    std::vector<row> rows;
    numbered<Where> last;
    void serialize(auto& archive, unsigned) { archive& rows& last; }
};

TEST_CASE("members: a trial also stops at a shared variable after many others", "[snapshot]")
{
    auto const refusal_of = []<counter_in Where>(numbered_late<Where> state) {
        for (long i = 0; i != 5000; ++i)
            state.rows.push_back({i});
        return refusal(state);
    };
    static_counter = heap_counter() = 0;
    CHECK_THAT(refusal_of(numbered_late<counter_in::static_storage>()), Contains("was skipped"));
    CHECK(static_counter == 1);
    CHECK_THAT(refusal_of(numbered_late<counter_in::heap>()), Contains("was skipped"));
    CHECK(heap_counter() == 1);
    CHECK(refusal_of(numbered_late<counter_in::local>()).empty());
}

/// The save samples only the first objects of a class, so only its address gives this variable away.
struct rarely_static {
    static inline long shared = 0;
    long own = 0;
    void serialize(auto& archive, unsigned)
    {
        archive& own;
        if (own == 999)
            archive& shared;
    }
};

TEST_CASE("members: a trial stops at a static variable that the save has not sampled", "[snapshot]")
{
    std::vector<rarely_static> all(1000);
    all.back().own = 999;
    CHECK_THAT(refusal(all), Contains("was skipped"));
}

/// Its load assigns a static counter, which no archive can see.
struct numbering {
    static inline std::atomic<long> next_id = 0;
    static inline std::atomic<int> trials = 0;
    void serialize(auto& archive, unsigned)
    {
        long next = next_id;
        archive& next;
        if constexpr (loads<decltype(archive)>) {
            next_id = next;
            ++trials;
        }
    }
};

TEST_CASE("members: a trial rewinds no counter that passes through a local variable", "[snapshot]")
{
    temporary_directory const directory;
    boost::asio::io_context io;
    perdure::snapshot_options options;
    if (GENERATE(false, true))
        options.trial_load = perdure::trial_load_of<numbering>();
    perdure::snapshot_store store(io, directory.path(), options);
    numbering::next_id = numbering::trials = 0;
    store.async_save(numbering(), [](error_code ec, perdure::snapshot_info const& info) {
        CHECK(!ec);
        CHECK(info.detail.empty());
    });
    ++numbering::next_id;
    io.run();
    CHECK(numbering::next_id == 1);
    CHECK(numbering::trials == 1);
}

struct direction {
    bool falls = false;
    bool operator()(int a, int b) const { return falls ? b < a : a < b; }
};
struct saved_direction : direction {
    void serialize(auto& archive, unsigned) { archive& falls; }
};

template <class To, class From>
To reloaded(From const& from, To to = {})
{
    perdure::memory_sink sink;
    perdure::portable_codec().encode(from, sink);
    perdure::memory_source source(sink.bytes());
    perdure::portable_codec().decode(source, to);
    return to;
}

TEST_CASE("members: a comparator's state is saved, or its loss is refused", "[snapshot][format]")
{
    using saved = std::map<int, int, saved_direction>;
    std::vector<saved> const sides{saved({{1, 0}, {2, 0}}, saved_direction{{true}})};
    auto const loaded = reloaded<std::vector<saved>>(sides).at(0);
    CHECK(loaded.begin()->first == 2);
    CHECK(loaded.key_comp().falls);
    CHECK(reloaded<saved>(table{{1, 0}, {2, 0}}).size() == 2); // The bytes of earlier releases.

    using unsaved = std::multiset<int, direction>;
    unsaved const falling({1, 2, 2}, direction{true});
    CHECK_THAT(refusal(falling), Contains("out of order"));
    CHECK(refusal(unsaved{1, 2, 2}).empty());
    CHECK(reloaded<unsaved>(falling).size() == 3); // Stored data opens, as in earlier releases.
    CHECK(reloaded(falling, unsaved(direction{true})) == falling);
    CHECK(*reloaded<std::set<int, std::greater<>>>(std::set{1, 2}).begin() == 2);
}

} // namespace members_test
