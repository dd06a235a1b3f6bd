// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_RUN_UNTIL_DONE_HPP
#define PERDURE_TESTS_SUPPORT_RUN_UNTIL_DONE_HPP

#include <boost/asio/async_result.hpp>
#include <boost/asio/io_context.hpp>

#include <optional>
#include <stdexcept>
#include <tuple>
#include <utility>

/// A completion token that runs the loop, and returns the operation's result, or true if it has
/// none. It throws if the operation fails. It needs fewer templates than asio::use_future.
struct run_until_done {
    boost::asio::io_context& io;
};

template <class Error, class... Value>
class boost::asio::async_result<run_until_done, void(Error, Value...)> {
    using result = std::tuple_element_t<0, std::tuple<Value..., bool>>;

    struct handler {
        std::optional<result>* to = nullptr;
        void operator()(Error const& error, result value = true) const
        {
            if (error)
                throw std::runtime_error("the operation has failed");
            to->emplace(std::move(value));
        }
    };

public:
    template <class Initiation, class... Args>
    static result initiate(Initiation&& initiation, run_until_done token, Args&&... args)
    {
        std::optional<result> done;
        std::forward<Initiation>(initiation)(handler{&done}, std::forward<Args>(args)...);
        token.io.restart();
        while (!done && token.io.run_one() != 0) {
        }
        return std::move(done).value();
    }
};

#endif
