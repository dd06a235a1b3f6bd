// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "snapshot/shapes.hpp"
#include <perdure/snapshot/store.hpp>

#include <boost/asio/io_context.hpp>

namespace {

class store_contender final : public contender {
public:
    store_contender(std::string const& title, shape::state const& value,
                    std::string const& directory, std::function<void(perdure::byte_source&)> trial)
        : contender(title),
          value_(value),
          store_(io_, directory + '/' + title, {.trial_load = std::move(trial)})
    {
    }

    void save() override
    {
        auto const done = [](perdure::error_code ec, perdure::snapshot_info const& info) {
            require(!ec && info.detail.empty(), "a save");
        };
        pause_ = thread_time_of(
            [&] { std::visit([&](auto const& v) { store_.async_save(v, done); }, value_); });
        io_.restart();
        io_.run();
    }
    double encoding() override { return pause_; }
    void load() override
    {
        std::visit([this]<class T>(T const&) { loaded = store_.load_newest<T>().value.value(); },
                   value_);
    }

private:
    shape::state const& value_;
    boost::asio::io_context io_;
    perdure::snapshot_store store_;
    double pause_ = 0;
};

} // namespace

void add_perdure(contenders& all, shape::state const& value, std::string const& directory)
{
    all.push_back(std::make_unique<store_contender>("no trial", value, directory,
                                                    [](perdure::byte_source&) {}));
    all.push_back(std::make_unique<store_contender>("perdure", value, directory, nullptr));
}
