// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A state that refers to an object of its host, with JSON as commands and results. Prints
 *
 *   position 1: {"theme":"dark"}
 *   {"theme":"dark"}
 *   position 2: {"size":12}
 *   {"size":12,"theme":"dark"}
 */

#include <perdure/durable.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <exception>
#include <filesystem>
#include <iostream>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

using nlohmann::json;

//[ bytes
template <>
struct perdure::own_bytes<json> {
    static std::string save(json const& value) { return value.dump(); }
    static void load(std::string_view bytes, json& value) { value = json::parse(bytes); }
};
//]

//[ state
struct preferences {
    std::ostream& audit;
    json all = json::object();

    json apply(json const& patch, perdure::apply_info info)
    {
        if (!info.is_replay)
            audit << "position " << info.at << ": " << patch << '\n';
        all.merge_patch(patch);
        return all;
    }
    void serialize(auto& archive, unsigned) { archive& all; }
};

boost::asio::awaitable<void> change(boost::asio::io_context& io, json patch)
{
    auto const make = [](perdure::state_use) { return preferences{std::cout}; };
    perdure::durable<preferences, json> kept(io, {.directory = "preferences"}, make);
    co_await kept.async_open();
    std::cout << co_await kept.async_execute(patch) << '\n';
    co_await kept.async_close();
}
//]

int main()
{
    std::filesystem::remove_all("preferences");
    for (auto const* const patch : {R"({"theme": "dark"})", R"({"size": 12})"}) {
        boost::asio::io_context io;
        boost::asio::co_spawn(io, change(io, json::parse(patch)), [](std::exception_ptr const& e) {
            if (e)
                std::rethrow_exception(e);
        });
        io.run();
    }
}
