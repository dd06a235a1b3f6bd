// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "model.hpp"

#include <perdure/detail/ending_owners.hpp>
#include <perdure/world/detail/forks.hpp>

#include <boost/serialization/base_object.hpp>
#include <boost/serialization/export.hpp>

#include <array>
#include <memory>
#include <system_error>

namespace hidden_model {

struct square : shape {
    int corners() const override { return 4; }
    void serialize(auto& archive, unsigned)
    {
        archive& boost::serialization::base_object<shape>(*this);
    }
};

std::unique_ptr<shape> make_square()
{
    return std::make_unique<square>();
}
std::error_code closed()
{
    return make_error_code(perdure::errc::closed);
}
std::array<void const*, 2> process_variables()
{
    return {&perdure::detail::ending_owners::all(), &perdure::detail::forks_under_way()};
}

} // namespace hidden_model

BOOST_CLASS_VERSION(hidden_model::square, 7)
BOOST_CLASS_EXPORT(hidden_model::square)
