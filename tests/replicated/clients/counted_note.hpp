// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_REPLICATED_CLIENTS_COUNTED_NOTE_HPP
#define PERDURE_TESTS_REPLICATED_CLIENTS_COUNTED_NOTE_HPP

#include <boost/serialization/version.hpp>

#include <string>

// A class's version needs the global scope, which a joined test file does not have.
namespace client_test {

/// Counts the encodings of all processes.
template <unsigned Version>
struct counted_note {
    static inline int saves = 0;
    std::string text{};
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        saves += Archive::is_saving::value ? 1 : 0;
        archive& text;
    }
};

} // namespace client_test

BOOST_CLASS_VERSION(client_test::counted_note<1>, 1)

#endif
