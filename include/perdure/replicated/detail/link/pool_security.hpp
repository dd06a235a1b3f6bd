// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_POOL_SECURITY_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_POOL_SECURITY_HPP

#include <perdure/replicated/detail/link/link_security.hpp>
#include <perdure/replicated/detail/link/peer_rights.hpp>
#include <perdure/replicated/peer_link_options.hpp>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The security of a link between a work pool and its workers. Their ids are not those of members,
 * so the link checks roles with this class instead of the free function rights_of().
 */
class pool_security final : public stream_security {
public:
    static constexpr char const* rule =
        "a pool needs perdure:member:ID with any ID, and a worker that or perdure:worker";

    explicit pool_security(std::shared_ptr<stream_security const> inner) : inner_(std::move(inner))
    {
    }

    /// Wraps `inner`. Returns it as it is if it authenticates nobody.
    static std::shared_ptr<stream_security const>
    around(std::shared_ptr<stream_security const> const& inner)
    {
        return protects(inner) ? std::make_shared<pool_security>(inner) : inner;
    }

    /// `is_worker`: the connection is incoming. Only workers dial.
    static peer_rights rights_of(std::vector<std::string> const& uris, bool is_worker)
    {
        auto const role = role_in(uris);
        return role.empty() || is_member_role(role) || (is_worker && role == "perdure:worker")
                   ? peer_rights::member
                   : peer_rights::none;
    }

    std::shared_ptr<streams_inside const>
    over(std::shared_ptr<streams_inside const> streams) const override
    {
        return inner_->over(std::move(streams));
    }
    std::optional<secret_step> secret_change() const override { return inner_->secret_change(); }

private:
    std::shared_ptr<stream_security const> inner_;
};

} // namespace perdure::detail

#endif
