// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Types that no archive takes. Each must give one error, with the words of its comment: see mistakes.sh.
// No other errors.

#include <perdure/snapshot/codec.hpp>

#include <expected>
#include <memory>
#include <queue>
#include <string_view>
#include <vector>

struct inner {
    int value = 0;
};
struct versioned {
    int value = 0;
};
BOOST_CLASS_VERSION(versioned, 1)
struct constructed {
    explicit constructed(int) {}
};
struct pointed_to {};
struct counted_queue : std::queue<int> {
    int pushes = 0;
};

struct outer {
    inner part, again;                    // error: cannot be serialized
    versioned newer;                      // error: cannot be serialized
    std::vector<constructed> elements;    // error: cannot be serialized
    std::unique_ptr<pointed_to> owned;    // error: cannot be serialized
    counted_queue derived;                // error: cannot be serialized
    std::expected<int, std::string_view> view; // error: cannot be serialized
    long double wide = 0;                 // error: cannot be serialized
    int* number = nullptr;                // error: cannot be serialized
    std::unique_ptr<int[]> numbers;       // error: cannot be serialized
    std::shared_ptr<char> c_string; // error: cannot be serialized

    void serialize(auto& archive, unsigned)
    {
        archive& part& again& newer& elements& owned& derived& view& wide& number& numbers& c_string;
    }
};

void copy(outer& value, perdure::byte_sink& sink, perdure::byte_source& source)
{
    perdure::portable_codec{}.encode(value, sink);
    perdure::portable_codec{}.decode(source, value);
}
