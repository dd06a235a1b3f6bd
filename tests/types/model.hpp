// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_TYPES_MODEL_HPP
#define PERDURE_TESTS_TYPES_MODEL_HPP

#include <perdure/snapshot/portable_iarchive.hpp>
#include <perdure/snapshot/portable_oarchive.hpp>

#include <boost/config.hpp>

#include <array>
#include <memory>
#include <system_error>

// The interface of a shared library with hidden visibility.
namespace hidden_model {

struct shape {
    virtual ~shape() = default;
    virtual int corners() const = 0;
    void serialize(auto&, unsigned) {}
};

/// Only the library knows its class, which has version 7.
BOOST_SYMBOL_EXPORT std::unique_ptr<shape> make_square();
BOOST_SYMBOL_EXPORT std::error_code closed();
/// The addresses of ending_owners and forks_under_way.
BOOST_SYMBOL_EXPORT std::array<void const*, 2> process_variables();

} // namespace hidden_model

#endif
