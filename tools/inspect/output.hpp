// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_INSPECT_OUTPUT_HPP
#define PERDURE_TOOLS_INSPECT_OUTPUT_HPP

#include "../common/plain_text.hpp"

#include <concepts>
#include <cstdint>
#include <iomanip>
#include <iostream>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace inspect {

/// A named value of the output: a number or a text.
struct field {
    std::string name;
    std::string text;
    std::optional<std::uint64_t> number{};

    field(std::string n, std::string_view t) : name(std::move(n)), text(t) {}
    field(std::string n, char const* t) : name(std::move(n)), text(t) {}
    field(std::string n, std::unsigned_integral auto v)
        : name(std::move(n)), text(std::to_string(v)), number(v)
    {
    }
};

/// Each byte becomes the character of its number, because JSON has no bytes.
inline std::string as_utf8(std::string_view bytes)
{
    std::string utf8;
    for (char const c : bytes)
        if (auto const u = static_cast<unsigned char>(c); u < 0x80)
            utf8 += c;
        else
            utf8 += {static_cast<char>(0xc0 | u >> 6), static_cast<char>(u & 0xbf)};
    return utf8;
}

/// A remark on standard error.
void say(auto const&... parts)
{
    ((std::cerr << "perdure-inspect: ") << ... << parts) << '\n';
}

/** What the tool says: JSON, one object a line, or columns for people.
 *
 *  `item` is one thing with many fields, `row` one of many things with few.
 */
class output {
public:
    explicit output(bool json) : json_(json) {}

    void item(std::string const& kind, std::vector<field> const& fields)
    {
        if (json_)
            return line(kind, fields);
        std::cout << kind << '\n';
        for (auto const& f : fields)
            if (!f.text.empty())
                std::cout << "  " << std::left << std::setw(15) << f.name << ' ' << f.text << '\n';
        last_.clear();
    }
    void row(std::string const& kind, std::vector<field> const& fields)
    {
        if (json_)
            return line(kind, fields);
        auto const columns = [&](auto text_of) {
            for (std::size_t i = 0; i != fields.size(); ++i)
                if (i + 1 == fields.size())
                    std::cout << text_of(fields[i]) << '\n';
                else
                    std::cout << (fields[i].number ? std::right : std::left) << std::setw(12)
                              << text_of(fields[i]) << "  ";
        };
        if (std::exchange(last_, kind) != kind)
            columns([](field const& f) { return f.name; });
        columns([](field const& f) { return f.text; });
    }
    /// Throws if any output so far was lost.
    static void flush()
    {
        if (!std::cout.flush())
            throw std::runtime_error("cannot write to the standard output");
    }

private:
    static void line(std::string const& kind, std::vector<field> const& fields)
    {
        boost::json::object all{{"kind", kind}};
        for (auto const& f : fields)
            all[f.name] =
                f.number ? boost::json::value(*f.number) : boost::json::value(as_utf8(f.text));
        std::cout << tool::detail::json_line(all) << '\n';
    }

    bool json_;
    std::string last_;
};

} // namespace inspect

#endif
