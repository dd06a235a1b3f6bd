// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Three members make one final decision: which of them is in charge of the migration.
//
// Everything runs in one process, and a call stands for a message. Each member has its own file.
// Members 1 and 2 decide while 3 is away. Then all of them restart, 1 stays away, and 3 wants something else.

#include <perdure/replicated/decision.hpp>
#include <perdure/snapshot/file.hpp>

#include <boost/system/errc.hpp>
#include <boost/system/system_error.hpp>

#include <cstdio>
#include <iostream>
#include <map>
#include <string>
#include <utility>

using choice = perdure::decision<std::string>;

/// A member, which keeps its promises and acceptances in a file.
class member {
public:
    explicit member(std::string file) : file_(std::move(file)), acceptor_(load(file_)) {}

    /// Saves the change that a message reports, before the message may leave.
    template <class Message>
    Message send(perdure::after_write<Message> held)
    {
        if (held.message(written_) == nullptr) {
            perdure::save(file_, acceptor_.kept());
            written_ = perdure::on_disk(held.change());
        }
        return *held.message(written_);
    }

    choice::acceptor& acceptor() { return acceptor_; }

private:
    static choice::state load(std::string const& file)
    {
        perdure::error_code ec;
        auto state = perdure::load<choice::state>(file, ec);
        // A member that starts without its promises would break them, so only a new one may have no
        // file.
        if (ec && ec != boost::system::errc::no_such_file_or_directory)
            throw boost::system::system_error(ec, file);
        return state;
    }

    std::string file_;
    choice::acceptor acceptor_;
    perdure::on_disk written_;
};

/// Proposes `value` as member `self`, and returns the decided value.
std::string decide(std::map<perdure::member_id, member>& up, perdure::member_id self,
                   std::string const& value)
{
    perdure::quorum_system const group({1, 2, 3});
    choice::proposer proposer(self, group, value);
    choice::learner learner(group);
    member& own = up.at(self);
    while (!learner.decided()) { // A service waits a random time before it tries again.
        choice::prepare const prepare = own.send(proposer.begin(own.acceptor()));
        for (auto& [id, m] : up)
            if (auto const* proposal = proposer.handle(id, m.send(m.acceptor().handle(prepare))))
                for (auto& [asked, n] : up)
                    learner.handle(asked, n.send(n.acceptor().handle(*proposal)));
    }
    return *learner.decided();
}

int main()
{
    std::string const files[] = {"member-1.snap", "member-2.snap", "member-3.snap"};
    for (auto const& file : files)
        std::remove(file.c_str());
    {
        std::map<perdure::member_id, member> up{{1, member(files[0])}, {2, member(files[1])}};
        std::cout << "1 proposes itself: " << decide(up, 1, "member 1") << " is in charge\n";
    }
    std::map<perdure::member_id, member> up{{2, member(files[1])}, {3, member(files[2])}};
    std::cout << "3 proposes itself: " << decide(up, 3, "member 3") << " is in charge\n";
}
