// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_LINK_SECURITY_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_LINK_SECURITY_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/world/detail/host_port.hpp>
#include <perdure/world/detail/loopback.hpp>
#include <perdure/world/security.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace perdure::detail {

/// Whether it is a secret or certificates.
inline bool protects(std::shared_ptr<stream_security const> const& security)
{
    return security && !security->trusts_network();
}

/** Refuses a link that would listen beyond loopback without security.
 *
 *  Each part calls it in its constructor, because its link may open after its files have changed.
 *
 *  @param listen  "host:port"; empty if the link only dials
 *  @throws std::invalid_argument, see require_loopback, which also explains `field` and `option`.
 */
inline void require_security(asio::any_io_executor const& executor, char const* field,
                             std::string const& listen, char const* option,
                             std::shared_ptr<stream_security const> const& security)
{
    if (host_port at; !security && at.parse(listen))
        require_loopback(executor, field, at, option);
}

/// Identifies the secrets that it accepts, in their order, by what each makes of a fixed text. An
/// empty entry stands for peers without a secret. Certificates have no entries.
inline auto secret_marks(std::shared_ptr<stream_security const> const& security)
{
    constexpr std::string_view text = "perdure compares two secrets";
    std::vector<std::vector<std::byte>> marks;
    for (auto const& signer : (security ? security : trusted_network())->signers()) {
        auto& mark = marks.emplace_back(signer ? heartbeat_signer::tag_size : 0);
        if (signer)
            signer->sign(std::as_bytes(std::span(text)), mark);
    }
    return marks;
}

/// Whether both admit the same peers. Separate calls of secret() or trusted_network() can, but
/// separate calls of tls() count as different.
inline bool is_same_security(std::shared_ptr<stream_security const> const& a,
                             std::shared_ptr<stream_security const> const& b)
{
    auto const marks = secret_marks(a);
    return a == b || (!marks.empty() && marks == secret_marks(b));
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
