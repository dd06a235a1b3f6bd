// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_ASK_EXECUTOR_HPP
#define PERDURE_TESTS_SUPPORT_ASK_EXECUTOR_HPP

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/async_result.hpp>

/// A completion token that starts nothing, and returns the executor on which asio::cancel_after would make its timer.
struct ask_executor {};

template <class Signature>
class boost::asio::async_result<ask_executor, Signature> {
public:
    static any_io_executor initiate(auto const& initiation, ask_executor, auto&&...)
    {
        return initiation.get_executor();
    }
};

#endif
