// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_MAPPED_HANDLER_HPP
#define PERDURE_WORLD_DETAIL_MAPPED_HANDLER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <boost/asio/associator.hpp>

#include <utility>

namespace perdure::detail {

/// Calls `map(handler, results...)` in place of a handler, and keeps the handler's associated
/// executor, allocator and cancellation slot.
template <class Handler, class Map>
struct mapped_handler {
    Handler handler;
    Map map;

    template <class... Results>
    void operator()(Results&&... results)
    {
        map(std::move(handler), std::forward<Results>(results)...);
    }
};
template <class Handler, class Map>
mapped_handler(Handler, Map) -> mapped_handler<Handler, Map>;

} // namespace perdure::detail

template <template <class, class> class Associator, class Handler, class Map, class Default>
struct boost::asio::associator<Associator, perdure::detail::mapped_handler<Handler, Map>, Default>
    : Associator<Handler, Default> {
    static auto get(perdure::detail::mapped_handler<Handler, Map> const& h) noexcept
    {
        return Associator<Handler, Default>::get(h.handler);
    }
    static auto get(perdure::detail::mapped_handler<Handler, Map> const& h,
                    Default const& d) noexcept
    {
        return Associator<Handler, Default>::get(h.handler, d);
    }
};

#include <perdure/detail/restore_qt_macros.hpp>

#endif
