// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_STORED_ERRORS_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_STORED_ERRORS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/error.hpp>

#include <boost/system/error_code.hpp>

#include <algorithm>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace perdure::detail {

/* Converts the error of a command that threw into the bytes that its key keeps, and back:
 *
 *     4 value | the name of its category
 *
 * A category cannot be looked up by name. So one of the program's own is known only once `apply` has
 * thrown it in this process. Until then its errors come back as errc::apply_threw.
 */
class stored_errors {
public:
    std::string encode(error_code ec)
    {
        if (ec != error_code(ec.value(), ec.category())) // It wraps a std::error_code.
            ec = errc::apply_threw;
        if (std::find(categories_.begin(), categories_.end(), &ec.category()) == categories_.end())
            categories_.push_back(&ec.category());
        std::string bytes(4, '\0');
        store_little(std::as_writable_bytes(std::span(bytes)).data(),
                     static_cast<std::uint32_t>(ec.value()));
        return bytes + ec.category().name();
    }

    /// Always an error.
    error_code decode(std::string_view bytes) const
    {
        byte_reader in(as_bytes(bytes));
        auto const value = static_cast<int>(in.u32());
        auto const name = as_text(in.bytes(in.remaining()));
        for (auto const* const known : categories_)
            if (error_code const ec(value, *known); ec && name == known->name())
                return ec;
        return errc::apply_threw;
    }

private:
    std::vector<boost::system::error_category const*> categories_{
        &category(), &boost::system::system_category(), &boost::system::generic_category()};
};

} // namespace perdure::detail

#endif
