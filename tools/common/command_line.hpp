// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_COMMON_COMMAND_LINE_HPP
#define PERDURE_TOOLS_COMMON_COMMAND_LINE_HPP

#include <boost/program_options/options_description.hpp>
#include <boost/program_options/parsers.hpp>
#include <boost/program_options/value_semantic.hpp>

#include <algorithm>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tool {

struct wrong_usage : std::invalid_argument {
    using std::invalid_argument::invalid_argument;
};

/// The words of a command line. All tools take both `--x y` and `--x=y`, and no abbreviations.
/// Only the second form takes a value that begins with `--`.
struct command_line {
    /// @throws wrong_usage if an option is unknown, or its value is missing or needless
    command_line(std::vector<std::string> const& words, std::vector<std::string> const& switches,
                 std::vector<std::string> const& with_value)
    try {
        namespace po = boost::program_options;
        po::options_description known;
        known.add_options()("help,h", "");
        for (auto const& name : switches)
            known.add_options()(name.substr(2).c_str(), "");
        for (auto const& name : with_value)
            known.add_options()(name.substr(2).c_str(), po::value<std::string>());
        int const style =
            po::command_line_style::unix_style ^ po::command_line_style::allow_guessing;
        auto const parsed = po::command_line_parser(words).options(known).style(style).run();
        for (auto const& o : parsed.options) {
            auto const value = o.value.empty() ? "" : o.value.front();
            // A script's variable may be unset, so that the value is empty, or the next option.
            bool const is_option = o.original_tokens.size() > 1 && value.starts_with("--");
            if (o.string_key.empty())
                operands.push_back(value);
            else if (is_option || (value.empty() && !o.value.empty()))
                throw wrong_usage("--" + o.string_key + " needs a value");
            else
                options.emplace_back("--" + o.string_key, value);
        }
    } catch (boost::program_options::error const& e) {
        throw wrong_usage(e.what());
    }

    [[nodiscard]] bool has(std::string_view name) const
    {
        return std::ranges::any_of(options, [name](auto const& o) { return o.first == name; });
    }
    /// The option's last value.
    [[nodiscard]] std::string value(std::string_view name, std::string otherwise = {}) const
    {
        for (auto const& o : options)
            otherwise = o.first == name ? o.second : otherwise;
        return otherwise;
    }

    std::vector<std::string> operands;
    std::vector<std::pair<std::string, std::string>> options; ///< names and values, in their order
};

} // namespace tool

#endif
