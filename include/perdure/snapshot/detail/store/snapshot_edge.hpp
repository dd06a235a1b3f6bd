// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_SNAPSHOT_EDGE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_SNAPSHOT_EDGE_HPP

#include <perdure/snapshot/codec.hpp>
#include <perdure/snapshot/detail/store/snapshot_engine.hpp>
#include <perdure/snapshot/detail/store/state_class.hpp>
#include <perdure/snapshot/report.hpp>
#include <perdure/snapshot/slices.hpp>
#include <perdure/world/detail/mapped_handler.hpp>

#include <boost/serialization/version.hpp>

#include <concepts>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <type_traits>
#include <typeinfo>
#include <utility>
#include <vector>

/* The parts of a snapshot store that depend on the user's types. */
namespace perdure::detail {

/// See snapshot_header::owner. Containers and other types of libraries have none, because many of
/// them load each other's bytes. Nor has a value whose codec may convert it.
template <class T, class Codec>
state_class class_of_value()
{
    if constexpr (std::is_class_v<T> && std::is_base_of_v<portable_codec, Codec> &&
                  !requires(T const& t) { t.begin(); }) {
        auto const name = boost::core::demangle(typeid(T).name());
        auto const scope = name.substr(0, name.find('<'));
        if (scope.find("std::") == scope.npos && scope.find("boost::") == scope.npos)
            return class_named(name, boost::serialization::version<T>::value);
    }
    return {};
}

template <class T, class Codec>
class value_to_save final : public snapshot_value {
public:
    /// The value and the codec must outlive this object.
    value_to_save(T const& value, Codec const& codec) : value_(&value), codec_(&codec) {}
    void encode(byte_sink& sink) const override { codec_->encode(*value_, sink); }

private:
    T const* value_;
    Codec const* codec_;
};

/// The trial of a value in a plain store. Empty if no T can be made, and for other codecs, because a
/// trial_watch cannot stop those before a static variable.
template <class T, class Codec>
std::function<void(byte_source&)> usual_trial([[maybe_unused]] Codec const& codec)
{
    if constexpr (std::default_initializable<T> && !std::is_array_v<T> &&
                  std::same_as<Codec, portable_codec>)
        return trial_load_of<T>(codec);
    else
        return nullptr;
}

template <class Generator>
class generated_slices final : public slice_source {
public:
    explicit generated_slices(Generator g) : generator_(std::move(g)) {}
    bool encode_some(portable_oarchive& ar) override { return generator_(ar); }

private:
    Generator generator_;
};

template <class T, class Codec>
class value_loader final : public snapshot_loader {
public:
    explicit value_loader(Codec codec) : codec_(std::move(codec)), value_(own_) {}
    /// Loads into `place`, so that pointers to the value's members stay valid.
    value_loader(Codec codec, std::optional<T>& place) : codec_(std::move(codec)), value_(place) {}
    value_loader(value_loader const&) = delete;
    value_loader& operator=(value_loader const&) = delete;

    std::uint32_t codec() const override { return codec_.id(); }
    bool reads(std::uint32_t version) const override { return codec_.reads(version); }
    bool begin(std::uint32_t partitions) override
    {
        value_.reset();
        return partitions == 1;
    }
    void decode(std::uint32_t, byte_source& source) override
    {
        codec_.decode(source, value_.emplace());
    }
    void clear() override { value_.reset(); }
    state_class owner() const override { return class_of_value<T, Codec>(); }

    std::optional<T> take() { return std::exchange(value_, std::nullopt); }

private:
    Codec codec_;
    std::optional<T> own_;
    std::optional<T>& value_;
};

template <class T>
class partitions_loader final : public snapshot_loader {
public:
    std::uint32_t codec() const override { return slices_codec::id(); }
    bool reads(std::uint32_t version) const override { return slices_codec::reads(version); }
    bool begin(std::uint32_t partitions) override
    {
        values_.emplace(partitions);
        return true;
    }
    void decode(std::uint32_t i, byte_source& source) override
    {
        slices_codec{}.decode(source, (*values_)[i]);
    }
    void clear() override { values_.reset(); }

    std::optional<std::vector<T>> take() { return std::exchange(values_, std::nullopt); }

private:
    std::optional<std::vector<T>> values_;
};

/// Adapts a handler that takes a loaded_snapshot to the engine's results. The loader holds the
/// value.
template <class Handler, class Loader>
auto with_loaded_value(Handler&& handler, std::shared_ptr<Loader> loader)
{
    return mapped_handler{std::forward<Handler>(handler),
                          [loader = std::move(loader)](auto h, error_code ec,
                                                       snapshot_info const& info,
                                                       snapshot_report const& report) {
                              using value = typename decltype(loader->take())::value_type;
                              loaded_snapshot<value> result;
                              result.info = info;
                              result.report = report;
                              // After a cancellation, the file job may still be using the value.
                              if (!ec)
                                  result.value = loader->take();
                              std::move(h)(ec, std::move(result));
                          }};
}

} // namespace perdure::detail

#endif
