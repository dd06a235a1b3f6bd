// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_DURABLE_CORRECT_STATES_HPP
#define PERDURE_TESTS_DURABLE_CORRECT_STATES_HPP

#include <perdure/snapshot/member_access.hpp>
#include <perdure/snapshot/unsaved.hpp>

#include <boost/serialization/array_wrapper.hpp>
#include <boost/serialization/base_object.hpp>
#include <boost/serialization/nvp.hpp>
#include <boost/serialization/split_member.hpp>
#include <boost/serialization/version.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <queue>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <variant>
#include <vector>

/* States that lose nothing, in the styles that programs use. Each keeps jobs: `add` begins one, `end`
 * ends it, and `sum` depends on everything that must survive. The test ends jobs in the order of
 * their beginning.
 */
namespace correct_states {

template <class Archive>
constexpr bool loads = std::remove_reference_t<Archive>::is_loading::value;

long sum_of(auto const& numbers)
{
    long sum = 0;
    for (auto const n : numbers)
        sum += n;
    return sum;
}

struct plain {
    std::set<long> jobs;
    long ended = 0;
    void add(long job) { jobs.insert(job); }
    void end(long job) { ended += static_cast<long>(jobs.erase(job)); }
    long sum() const { return sum_of(jobs) + 100 * ended; }
    void serialize(auto& archive, unsigned) { archive& jobs& ended; }
};

// -- members that a load rebuilds

/// `Index` follows from the jobs, and has their `add`, `end` and `sum`.
template <class Index>
struct indexed {
    std::set<long> jobs;
    Index index{};
    void add(long job)
    {
        jobs.insert(job);
        index.add(job);
    }
    void end(long job)
    {
        jobs.erase(job);
        index.end(job);
    }
    long sum() const { return sum_of(jobs) + 7 * index.sum(); }
    void serialize(auto& archive, unsigned)
    {
        archive& jobs;
        if constexpr (loads<decltype(archive)>)
            for (auto const job : jobs)
                index.add(job);
    }
};
struct by_owner {
    std::map<std::string, std::set<long>> all;
    void add(long job) { all["billing"].insert(job); }
    void end(long job) { all["billing"].erase(job); }
    long sum() const { return all.empty() ? 0 : sum_of(all.begin()->second); }
};
struct count_by_kind {
    std::unordered_map<long, long> all;
    void add(long job) { ++all[job % 2]; }
    void end(long job) { --all[job % 2]; }
    long sum() const { return all.contains(1) ? all.at(1) : 0; }
};
struct buckets {
    std::vector<std::vector<long>> all;
    void add(long job)
    {
        all.resize(2);
        all[job % 2 != 0].push_back(job);
    }
    void end(long job) { std::erase(all[job % 2 != 0], job); }
    long sum() const { return all.empty() ? 0 : sum_of(all[1]); }
};
struct usage_by_tenant {
    struct usage {
        long jobs = 0;
        std::list<long> waiting;
    };
    std::map<int, usage> all;
    void add(long job)
    {
        ++all[1].jobs;
        all[1].waiting.push_back(job);
    }
    void end(long)
    {
        --all[1].jobs;
        all[1].waiting.pop_front();
    }
    long sum() const { return all.empty() ? 0 : sum_of(all.at(1).waiting); }
};
struct by_name {
    std::multimap<std::string, long> all;
    void add(long job) { all.emplace(std::to_string(job), job); }
    void end(long job) { all.erase(std::to_string(job)); }
    long sum() const { return static_cast<long>(all.size()); }
};
struct running_total {
    long total = 0;
    void add(long job) { total += job; }
    void end(long job) { total -= job; }
    long sum() const { return total; }
};
struct histogram {
    int counts[4]{};
    void add(long job) { ++counts[job % 4]; }
    void end(long job) { --counts[job % 4]; }
    long sum() const { return counts[1]; }
};
struct deadlines {
    std::priority_queue<long, std::vector<long>, std::greater<>> heap;
    void add(long job) { heap.push(job); }
    void end(long) { heap.pop(); }
    long sum() const { return heap.empty() ? 0 : heap.top(); }
};

struct lru_cache {
    std::list<long> order;
    std::map<long, std::list<long>::iterator> places;
    void add(long job) { places[job] = order.insert(order.end(), job); }
    void end(long job) { order.erase(places.extract(job).mapped()); }
    long sum() const { return sum_of(order) + static_cast<long>(places.size()); }
    void serialize(auto& archive, unsigned)
    {
        archive& order;
        if constexpr (loads<decltype(archive)>)
            for (auto at = order.begin(); at != order.end(); ++at)
                places[*at] = at;
    }
};
/// Each row gets its key and its owner back after the load.
struct rows_with_keys {
    struct row {
        long key = 0, size = 0;
        rows_with_keys const* owner = nullptr;
        void serialize(auto& archive, unsigned) { archive& size; }
    };
    std::map<long, row> rows;
    void add(long job) { rows[job] = {job, 3, this}; }
    void end(long job) { rows.erase(job); }
    long sum() const { return rows.empty() ? 0 : rows.begin()->second.key; }
    void serialize(auto& archive, unsigned)
    {
        archive& rows;
        if constexpr (loads<decltype(archive)>)
            for (auto& [key, r] : rows)
                r = {key, r.size, this};
    }
};

// -- members that are no data

/// `Extra` changes with each job, and need not survive.
template <class Extra>
struct with {
    plain data;
    Extra extra{};
    void add(long job)
    {
        data.add(job);
        extra.touch();
    }
    void end(long job) { data.end(job); }
    long sum() const { return data.sum(); }
    void serialize(auto& archive, unsigned) { archive& data; }
};
struct settings {
    std::size_t limit = 1000;
    std::string region = "north";
    std::chrono::seconds patience{30};
    std::array<double, 2> weights{0.5, 2};
    void touch() {}
};
struct mutable_cache {
    mutable std::map<long, long> answers;
    void touch() const { answers[1] = 2; }
};
struct lock_and_counter {
    std::mutex mutex;
    std::atomic<long> calls = 0;
    void touch()
    {
        std::lock_guard const lock(mutex);
        ++calls;
    }
};
struct listeners {
    std::vector<std::function<void()>> all;
    std::shared_ptr<int> host;
    void touch()
    {
        all.emplace_back([] {});
        host = std::make_shared<int>();
    }
};
struct start_time {
    std::chrono::steady_clock::time_point at = std::chrono::steady_clock::now();
    void touch() {}
};
struct instance_number {
    static inline std::atomic<int> instances = 0;
    instance_number() : number(++instances) {}
    int number;
    void touch() {}
};
struct busy_flag {
    bool is_busy = false;
    void touch() { is_busy = false; }
};

struct marked_statistics {
    plain data;
    long calls = 0;
    char scratch[8]{};
    void add(long job)
    {
        data.add(job);
        scratch[++calls % 8] = 'x';
    }
    void end(long job) { data.end(job); }
    long sum() const { return data.sum(); }
    void serialize(auto& archive, unsigned)
    {
        archive& data;
        perdure::unsaved(archive, calls, scratch);
    }
};

// -- ways to write a class

class encapsulated {
public:
    void add(long job) { jobs_.push_back(job * ++next_); }
    void end(long) { jobs_.pop_front(); }
    long sum() const { return sum_of(jobs_) + next_; }

private:
    friend boost::serialization::access;
    friend perdure::member_access;
    void serialize(auto& archive, unsigned)
    {
        archive& BOOST_SERIALIZATION_NVP(jobs_) & boost::serialization::make_nvp("next", next_);
    }
    std::deque<long> jobs_;
    long next_ = 1;
};
struct derived : plain {
    long newest = 0;
    void add(long job) { plain::add(newest = job); }
    long sum() const { return plain::sum() + newest; }
    void serialize(auto& archive, unsigned)
    {
        archive& boost::serialization::base_object<plain>(*this) & newest;
    }
};
struct only_behaviour : marked_statistics {
    void serialize(auto& archive, unsigned)
    {
        archive& boost::serialization::base_object<marked_statistics>(*this);
    }
};
struct foreign : plain {};
void serialize(auto& archive, foreign& state, unsigned)
{
    archive& state.ended& state.jobs;
}
struct hand_written {
    std::vector<long> jobs;
    std::chrono::milliseconds worked{};
    void add(long job) { jobs.push_back(job); }
    void end(long job) { worked += std::chrono::seconds(std::erase(jobs, job)); }
    long sum() const { return sum_of(jobs) + static_cast<long>(worked.count()); }
    void save(auto& archive, unsigned) const
    {
        archive << static_cast<int>(jobs.size());
        for (auto const job : jobs)
            archive << job;
        archive << static_cast<int>(worked.count());
    }
    void load(auto& archive, unsigned)
    {
        int number = 0;
        archive >> number;
        jobs.resize(static_cast<std::size_t>(number));
        for (auto& job : jobs)
            archive >> job;
        archive >> number;
        worked = std::chrono::milliseconds(number);
    }
    BOOST_SERIALIZATION_SPLIT_MEMBER()
};
struct bit_fields {
    unsigned waiting : 6 = 0;
    unsigned ended : 6 = 0;
    void add(long) { ++waiting; }
    void end(long) { ++ended; }
    long sum() const { return waiting * 64 + ended; }
    void serialize(auto& archive, unsigned)
    {
        unsigned both = static_cast<unsigned>(sum());
        archive& both;
        if constexpr (loads<decltype(archive)>)
            unpack(both);
    }
    void unpack(unsigned both)
    {
        waiting = both >> 6 & 63U;
        ended = both & 63U;
    }
};
struct ring_buffer {
    long slots[16]{};
    unsigned first = 0, last = 0;
    void add(long job) { slots[last++ % 16] = job; }
    void end(long) { ++first; }
    long sum() const { return first == last ? static_cast<long>(first) : slots[first % 16]; }
    void serialize(auto& archive, unsigned)
    {
        archive& first& last& boost::serialization::make_array(slots, 16);
    }
};
struct hidden_parts {
    std::unique_ptr<plain> parts = std::make_unique<plain>();
    void add(long job) const { parts->add(job); }
    void end(long job) const { parts->end(job); }
    long sum() const { return parts->sum(); }
    void serialize(auto& archive, unsigned) { archive & parts->jobs & parts->ended; }
};
struct shared_objects {
    std::shared_ptr<plain> first = std::make_shared<plain>(), second = first;
    void add(long job) const { first->add(job); }
    void end(long job) const { second->end(job); }
    long sum() const { return first->sum(); }
    void serialize(auto& archive, unsigned) { archive& first& second; }
};
struct saved_sometimes {
    bool is_busy = false;
    long current = 0;
    void add(long job)
    {
        is_busy = true;
        current = job;
    }
    void end(long)
    {
        is_busy = false;
        current = 0;
    }
    long sum() const { return current; }
    void serialize(auto& archive, unsigned)
    {
        archive& is_busy;
        if (is_busy)
            archive& current;
    }
};

// -- types that a release changes

struct in_euros {
    int euros = 0;
    void add(long job) { euros += static_cast<int>(job); }
    void end(long) {}
    long sum() const { return 100L * euros; }
    void serialize(auto& archive, unsigned) { archive& euros; }
};
struct in_cents {
    int euros = 0; // Only for version 0.
    long cents = 0;
    void add(long job) { cents += 100 * job; }
    void end(long) {}
    long sum() const { return cents; }
    void serialize(auto& archive, unsigned version)
    {
        if (version == 0) {
            archive& euros;
            cents = 100L * euros;
        } else {
            archive& cents;
        }
    }
};
/// A `plain` whose members are declared in another order, and which has one more.
struct extended {
    std::optional<std::string> note;
    long ended = 0;
    std::set<long> jobs;
    void add(long job) { note = std::to_string(*jobs.insert(job).first); }
    void end(long job) { ended += static_cast<long>(jobs.erase(job)); }
    long sum() const { return sum_of(jobs) + 100 * ended; }
    void serialize(auto& archive, unsigned version)
    {
        archive& jobs& ended;
        if (version >= 1)
            archive& note;
    }
};

template <long Factor, int Name = 0>
struct event {
    long job = 0;
    long change() const { return Factor * job; }
    void serialize(auto& archive, unsigned) { archive& job; }
};
template <class Added, class Ended, class... Later>
struct history {
    std::vector<std::variant<Added, Ended, Later...>> events;
    void add(long job) { events.emplace_back(Added{job}); }
    void end(long job) { events.emplace_back(Ended{job}); }
    long sum() const
    {
        long sum = 0;
        for (auto const& e : events)
            sum += std::visit([](auto const& one) { return one.change(); }, e);
        return sum;
    }
    void serialize(auto& archive, unsigned) { archive& events; }
};

} // namespace correct_states

BOOST_CLASS_VERSION(correct_states::in_cents, 1)
BOOST_CLASS_VERSION(correct_states::extended, 1)

#endif
