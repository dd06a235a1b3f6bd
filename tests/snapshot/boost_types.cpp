// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// What Boost's own archives bring back, the portable archive brings back as well. The judge is Boost's text archive:
// its text of a value shows the content, the order of elements, and which object each pointer names.

#include "snapshot/support.hpp"
#include "support/boost_unordered_map.hpp"
#include "support/catch.hpp"
#include <perdure/snapshot/portable_iarchive.hpp>
#include <perdure/snapshot/portable_oarchive.hpp>

#include <boost/archive/text_oarchive.hpp>
#include <boost/bimap.hpp>
#include <boost/bimap/list_of.hpp>
#include <boost/date_time/posix_time/posix_time.hpp>
#include <boost/date_time/posix_time/time_serialize.hpp>
#include <boost/dynamic_bitset.hpp>
#include <boost/dynamic_bitset/serialization.hpp>
#include <boost/multi_index/hashed_index.hpp>
#include <boost/multi_index/member.hpp>
#include <boost/multi_index/ordered_index.hpp>
#include <boost/multi_index/random_access_index.hpp>
#include <boost/multi_index/sequenced_index.hpp>
#include <boost/multi_index_container.hpp>
#include <boost/multiprecision/cpp_int.hpp>
#include <boost/ptr_container/ptr_list.hpp>
#include <boost/ptr_container/ptr_map.hpp>
#include <boost/ptr_container/ptr_vector.hpp>
#include <boost/ptr_container/serialize_ptr_list.hpp>
#include <boost/ptr_container/serialize_ptr_map.hpp>
#include <boost/ptr_container/serialize_ptr_vector.hpp>
#include <boost/serialization/boost_array.hpp>
#include <boost/serialization/deque.hpp>
#include <boost/serialization/list.hpp>
#include <boost/serialization/map.hpp>
#include <boost/serialization/optional.hpp>
#include <boost/serialization/scoped_ptr.hpp>
#include <boost/serialization/set.hpp>
#include <boost/serialization/shared_ptr.hpp>
#include <boost/serialization/stack.hpp>
#include <boost/serialization/string.hpp>
#include <boost/serialization/unique_ptr.hpp>
#include <boost/serialization/utility.hpp>
#include <boost/serialization/valarray.hpp>
#include <boost/serialization/variant.hpp>
#include <boost/serialization/vector.hpp>
#include <boost/uuid/uuid.hpp>
#include <boost/uuid/uuid_serialize.hpp>

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <deque>
#include <list>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

namespace {

using namespace test;
namespace mi = boost::multi_index;

template <class T>
std::string boost_text(T const& value)
{
    std::ostringstream out;
    {
        boost::archive::text_oarchive ar(out);
        ar << value;
    }
    return out.str();
}

template <class T>
void check_same(T const& value)
{
    auto const encoded = to_bytes(value);
    T loaded{};
    perdure::memory_source source(encoded);
    perdure::portable_iarchive ar(source);
    ar >> loaded;
    CHECK(ar.remaining() == 0);
    CHECK(boost_text(loaded) == boost_text(value));
}

struct order {
    int id = 0;
    std::string what;
    template <class Archive>
    void serialize(Archive& ar, unsigned)
    {
        ar& id& what;
    }
    friend bool operator<(order const& a, order const& b) { return a.id < b.id; }
};

using orders = mi::multi_index_container<
    order,
    mi::indexed_by<mi::ordered_unique<mi::member<order, int, &order::id>>, mi::sequenced<>,
                   mi::ordered_non_unique<mi::member<order, std::string, &order::what>>,
                   mi::random_access<>, mi::hashed_unique<mi::member<order, int, &order::id>>>>;

// Orders by value in every container, and pointers to some of them.
struct shelf {
    std::vector<order> vector;
    std::list<order> list;
    std::deque<order> deque;
    std::set<order> set;
    std::map<std::string, order> map;
    std::multimap<int, std::vector<order>> lists;
    std::vector<std::pair<int, order>> pairs;
    boost::optional<order> optional;
    boost::variant<int, order, std::string> variant;
    orders index;
    std::vector<shelf> inner;
    std::vector<std::shared_ptr<order>> shared;
    std::vector<order const*> chosen;
    std::vector<order>* row = nullptr;

    template <class Archive>
    void serialize(Archive& ar, unsigned)
    {
        ar& vector& list& deque& set& map& lists& pairs& optional& variant& index& inner& shared&
            chosen& row;
    }
};

class random_shelves {
public:
    explicit random_shelves(std::uint64_t seed) : engine_(seed) {}

    // Returns the orders in it.
    std::vector<order const*> fill(shelf& s, int depth)
    {
        s.vector.resize(below(4));
        s.list.resize(below(4));
        s.deque.resize(below(4));
        for (auto n = below(4); n != 0; --n) {
            s.set.insert(one());
            s.map[one().what] = one();
            s.lists.emplace(below(3), std::vector<order>())->second.resize(below(3));
            s.pairs.emplace_back(below(9), one());
            s.shared.push_back(std::make_shared<order>(one()));
            s.shared.push_back(s.shared[static_cast<std::size_t>(below(s.shared.size()))]);
        }
        for (auto n = below(30); n != 0; --n)
            s.index.insert(one());
        if (below(2) == 0)
            s.optional = one();
        if (below(2) == 0)
            s.variant = one();

        std::vector<order const*> all;
        auto const add = [&](order const& o) { all.push_back(&o); };
        auto const add_changed = [&](order& o) {
            o = one();
            add(o);
        };
        std::for_each(s.vector.begin(), s.vector.end(), add_changed);
        std::for_each(s.list.begin(), s.list.end(), add_changed);
        std::for_each(s.deque.begin(), s.deque.end(), add_changed);
        std::for_each(s.set.begin(), s.set.end(), add);
        std::for_each(s.index.begin(), s.index.end(), add);
        for (auto const& [key, o] : s.map)
            add(o);
        for (auto& [key, list] : s.lists) {
            std::for_each(list.begin(), list.end(), add_changed);
            if (below(3) == 0)
                s.row = &list;
        }
        for (auto const& [key, o] : s.pairs)
            add(o);
        for (auto const& o : s.shared)
            add(*o);
        if (s.optional)
            add(*s.optional);
        if (auto const* const o = boost::get<order>(&s.variant))
            add(*o);
        if (depth != 0)
            s.inner.resize(below(4));
        for (auto& inner : s.inner)
            for (auto const* const o : fill(inner, depth - 1))
                add(*o);
        for (auto n = all.empty() ? 0 : below(10); n != 0; --n)
            s.chosen.push_back(all[below(all.size())]);
        return all;
    }

private:
    std::size_t below(std::size_t n) { return engine_() % n; }
    order one()
    {
        return {static_cast<int>(below(1000)),
                std::string(below(40), static_cast<char>('a' + below(5)))};
    }

    std::mt19937_64 engine_;
};

} // namespace

TEST_CASE("portable_archive: random states with pointers into themselves come back as by Boost's "
          "archives",
          "[snapshot][core]")
{
    auto const* const given = std::getenv("PERDURE_SEED");
    std::uint64_t const first = given ? std::strtoull(given, nullptr, 10) : 1;
    for (std::uint64_t seed = first; seed != first + 200; ++seed) {
        INFO("replay: PERDURE_SEED=" << seed << " tests/run.sh snapshot/boost_types");
        shelf s;
        random_shelves(seed).fill(s, 3);
        check_same(s);
    }
}

TEST_CASE("portable_archive: containers and values of Boost come back as by Boost's archives",
          "[snapshot][core]")
{
    boost::bimap<int, boost::bimaps::list_of<std::string>> names;
    for (int i = 0; i != 20; ++i)
        names.insert({i * 7 % 20, std::to_string(i)});
    check_same(names);

    boost::ptr_vector<order> vector;
    boost::ptr_list<order> list;
    boost::ptr_map<std::string, order> map;
    for (int i = 0; i != 3; ++i) {
        vector.push_back(new order{i, "vector"});
        list.push_back(new order{i, "list"});
        std::string key = std::to_string(i);
        map.insert(key, new order{i, "map"});
    }
    check_same(vector);
    check_same(list);
    check_same(map);

    check_same(boost::dynamic_bitset<>(70, 0x1234567));
    check_same(boost::array<order, 2>{{{1, "a"}, {2, "b"}}});
    check_same(boost::make_shared<order>(order{1, "shared"}));
    check_same(boost::optional<std::vector<order>>({{1, "a"}}));
    check_same(boost::posix_time::ptime(boost::gregorian::date(2026, 2, 28),
                                        boost::posix_time::microseconds(5)));
    check_same(boost::multiprecision::cpp_int("-123456789012345678901234567890"));
    check_same(std::valarray<double>{1, 2.5});
    std::stack<order> stack;
    stack.push({1, "a"});
    stack.push({2, "b"});
    check_same(stack);
}

TEST_CASE("portable_archive: a uuid is its 16 bytes", "[snapshot][core]")
{
    boost::uuids::uuid const id{{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}};
    CHECK(to_bytes(id) == hex({1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}));
    CHECK(from_bytes<boost::uuids::uuid>(to_bytes(id)) == id);
}
