// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_CALENDAR_PARTS_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_CALENDAR_PARTS_HPP

#include <perdure/snapshot/detail/archive/archive_types.hpp>

#include <chrono>
#include <cstdint>
#include <limits>
#include <ratio>
#include <tuple>
#include <type_traits>

/* Takes the calendar types of <chrono> apart. Values that are not ok(), such as 31 February, are
 * ordinary results of calendar arithmetic, so they keep their parts too.
 */
namespace perdure::detail {

template <class T, class... Types>
concept one_of_types = (std::is_same_v<T, Types> || ...);

template <class T>
concept calendar_type =
    one_of_types<T, std::chrono::day, std::chrono::month, std::chrono::year, std::chrono::weekday,
                 std::chrono::weekday_indexed, std::chrono::weekday_last, std::chrono::month_day,
                 std::chrono::month_day_last, std::chrono::month_weekday,
                 std::chrono::month_weekday_last, std::chrono::year_month,
                 std::chrono::year_month_day, std::chrono::year_month_day_last,
                 std::chrono::year_month_weekday, std::chrono::year_month_weekday_last>;

/// The arguments of its constructor: numbers, or smaller calendar types.
template <calendar_type T>
constexpr auto calendar_parts(T v)
{
    namespace chrono = std::chrono;
    if constexpr (one_of_types<T, chrono::day, chrono::month>)
        return std::tuple(static_cast<std::uint8_t>(static_cast<unsigned>(v)));
    else if constexpr (std::is_same_v<T, chrono::year>)
        return std::tuple(static_cast<std::int16_t>(static_cast<int>(v)));
    else if constexpr (std::is_same_v<T, chrono::weekday>)
        return std::tuple(static_cast<std::uint8_t>(v.c_encoding()));
    else if constexpr (std::is_same_v<T, chrono::weekday_indexed>)
        return std::tuple(v.weekday(), static_cast<std::uint8_t>(v.index()));
    else if constexpr (std::is_same_v<T, chrono::weekday_last>)
        return std::tuple(v.weekday());
    else if constexpr (std::is_same_v<T, chrono::month_day>)
        return std::tuple(v.month(), v.day());
    else if constexpr (std::is_same_v<T, chrono::month_day_last>)
        return std::tuple(v.month());
    else if constexpr (std::is_same_v<T, chrono::month_weekday>)
        return std::tuple(v.month(), v.weekday_indexed());
    else if constexpr (std::is_same_v<T, chrono::month_weekday_last>)
        return std::tuple(v.month(), v.weekday_last());
    else if constexpr (std::is_same_v<T, chrono::year_month>)
        return std::tuple(v.year(), v.month());
    else if constexpr (std::is_same_v<T, chrono::year_month_day>)
        return std::tuple(v.year(), v.month(), v.day());
    else if constexpr (std::is_same_v<T, chrono::year_month_day_last>)
        return std::tuple(v.year(), v.month_day_last());
    else if constexpr (std::is_same_v<T, chrono::year_month_weekday>)
        return std::tuple(v.year(), v.month(), v.weekday_indexed());
    else
        return std::tuple(v.year(), v.month(), v.weekday_last());
}

template <class T>
using calendar_parts_of = decltype(detail::calendar_parts(std::declval<T>()));

/// Calls `use` with each of its numbers.
template <class T, class Use>
void for_calendar_numbers(T v, Use const& use)
{
    if constexpr (std::is_integral_v<T>)
        use(v);
    else
        std::apply([&use](auto... parts) { (..., detail::for_calendar_numbers(parts, use)); },
                   detail::calendar_parts(v));
}

template <class T>
inline constexpr bool is_time_of_day = false;
template <class D>
inline constexpr bool is_time_of_day<std::chrono::hh_mm_ss<D>> = true;

/// The duration that it was made of. to_duration() may have cut off digits, as of 1/3 s.
template <class D>
D duration_of(std::chrono::hh_mm_ss<D> const& time)
{
    auto const cut = time.to_duration();
    if constexpr (std::chrono::treat_as_floating_point_v<typename D::rep>)
        return std::chrono::duration_cast<D>(cut);
    else
        return time.is_negative() ? std::chrono::floor<D>(cut) : std::chrono::ceil<D>(cut);
}

/// Throws if the constructor of hh_mm_ss would overflow on any platform. Hours may have 32 bits.
template <class D>
void check_time_of_day(D span)
{
    using rep = typename D::rep;
    using finest = std::common_type_t<D, typename std::chrono::hh_mm_ss<D>::precision>;
    using hours = std::chrono::duration<double, std::ratio<3600>>;
    using ticks = std::chrono::duration<double, typename finest::period>;
    auto const is_below = [](auto d, double bound) {
        return d.count() > -bound && d.count() < bound;
    };
    if (!is_below(hours(span), 0x1p31) ||
        (std::is_signed_v<rep> && span.count() == std::numeric_limits<rep>::lowest()) ||
        (!std::ratio_equal_v<typename D::period, typename finest::period> &&
         !is_below(ticks(span), 0x1p63)))
        throw_archive_error(errc::malformed, "a duration is too long for hh_mm_ss");
}

} // namespace perdure::detail

#endif
