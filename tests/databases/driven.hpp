// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_DATABASES_DRIVEN_HPP
#define PERDURE_TESTS_DATABASES_DRIVEN_HPP

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include "support/thrown.hpp"
#include <perdure/durable/embedded_database.hpp>
#include <perdure/world/posix_files.hpp>

#include <cstddef>
#include <exception>
#include <fstream>
#include <functional>
#include <span>
#include <string>
#include <string_view>

namespace test {

/// Calls a state's database as the engine does, so that its tests compile without the engine.
template <class State>
struct driven : temporary_directory, State {
    using State::State;

    perdure::embedded_database& base = this->database();
    bool has_kept_batch = true;

    void open(bool is_new)
    {
        base.open(perdure::detail::any_files(perdure::posix_files<>()), path(), is_new);
    }

    void create_and_begin()
    {
        open(true);
        base.begin();
    }

    /// Returns the command's error, or "ok". A fault of the machine is an exception.
    std::string command(std::function<void()> const& apply)
    {
        std::string result = "ok";
        base.begin_command();
        try {
            apply();
            base.check_command();
        } catch (std::exception const& e) {
            result = e.what();
        }
        has_kept_batch = base.end_command(result == "ok" && !base.is_command_rolled_back());
        return result;
    }

    void install(perdure::embedded_database::frozen_copy const& copy)
    {
        for (auto const& file : copy) {
            std::string text(file.size, '\0');
            auto const bytes = std::as_writable_bytes(std::span(text));
            auto const third = bytes.size() / 3;
            file.read(third, bytes.subspan(third));
            file.read(0, bytes.first(third));
            std::ofstream(*this / file.name, std::ios::binary) << text;
        }
        open(false);
    }
};

} // namespace test

#endif
