// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_SIGNAL_INDEX_HPP
#define PERDURE_WORKFLOW_DETAIL_SIGNAL_INDEX_HPP

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>

namespace perdure::detail {

/// Finds the signals of one round by name and key, so that a new one need not search a backlog.
class signal_index {
public:
    /// Reads the entries that were appended since the last call.
    template <class Entries>
    void update(Entries const& all)
    {
        while (read_ != all.size()) {
            auto const& e = all[read_++];
            if (e.what != decltype(e.what)::signal)
                continue;
            auto& named = names_[e.name];
            named.next_number = e.number + 1;
            if (!e.error.empty())
                named.places[e.error] = static_cast<std::uint32_t>(read_);
        }
    }

    std::uint32_t next_number(std::string const& name) { return names_[name].next_number; }

    /// The place of the signal with this idempotency key, from 1. 0 if there is none.
    std::uint32_t place_of(std::string const& name, std::string const& key)
    {
        auto const& places = names_[name].places;
        auto const at = places.find(key);
        return at == places.end() ? 0 : at->second;
    }

private:
    struct named_signals {
        std::uint32_t next_number = 0;
        std::map<std::string, std::uint32_t> places{}; ///< By key.
    };

    std::map<std::string, named_signals> names_;
    std::size_t read_ = 0;
};

} // namespace perdure::detail

#endif
