// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "checking.hpp"
#include <perdure/wal/log_consumer.hpp>

#include <boost/asio/io_context.hpp>

#include <fstream>
#include <optional>
#include <string>
#include <utility>

namespace inspect_check {

void consumers()
{
    boost::asio::io_context io;
    auto const directory = (root / "outbox").string();
    perdure::wal log(io, {.directory = directory, .consumers = {{"mailer"}}});
    log.open();
    for (int i = 0; i != 5; ++i)
        log.append("order");
    auto const lists = [](std::string const& text) {
        auto const r = expect("consumers outbox --json", 0);
        check(r.says(text), "the list has " + text, r);
    };
    std::optional<perdure::log_consumer> mailer;
    auto const first_record = [&] {
        perdure::position at = 0;
        mailer.emplace(io, perdure::log_consumer_options{directory, "mailer"});
        mailer->async_open([&](perdure::error_code) {
            mailer->async_next(
                [&](perdure::error_code ec) { at = ec ? 0 : mailer->records().at(0).at; });
        });
        io.restart();
        io.run();
        return at;
    };

    lists(R"("name":"mailer","committed":0,"lag_records":5)");
    for (auto const* const wrong :
         {"--move mailer", "--position 2", "--apply", "--remove nobody", "--remove ../wal-lock",
          "--move mailer --position 0", "--move mailer --position 7"})
        expect(std::string("consumers outbox ") + wrong, 64);
    expect("consumers outbox --move mailer --position 4", 0);
    check(first_record() == 1, "a move needs --apply", {});
    for (std::string const change : {"--move mailer --position 4", "--remove mailer"}) {
        auto const r = expect("consumers outbox --apply " + change, 3);
        check(r.says("is running"), "a running consumer stays", r);
    }

    mailer.reset();
    std::ofstream(root / "outbox/consumers/mailer.place") << "damaged";
    lists("checksum");
    expect("consumers outbox --move mailer --position 4 --apply", 0);
    lists(R"("committed":3,"lag_records":2)");
    check(first_record() == 4, "a consumer continues where it was moved", {});

    expect("backup outbox outbox-copy", 0);
    expect("restore outbox-copy outbox-early --position 2", 0);
    for (auto const& [copy, text] :
         {std::pair("outbox-copy", R"("committed":3,"lag_records":2)"),
          std::pair("outbox-early", R"("committed":2,"lag_records":0)")}) {
        auto const r = expect(std::string("consumers --json ") + copy, 0);
        check(r.says(text), "a copy has the consumer's place", r);
        fs::remove_all(root / copy);
    }

    mailer.reset();
    log.async_close([](perdure::error_code) {});
    io.restart();
    io.run();
    expect("consumers outbox --remove mailer --apply", 0);
    auto const r = expect("consumers outbox", 0);
    check(r.text.empty(), "a removed consumer is gone", r);
    fs::remove_all(directory);
}

} // namespace inspect_check
