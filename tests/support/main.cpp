// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Catch2's main, with one more option. `--file wal/format.cpp`, as the first arguments, runs only the cases of that source file.
// Catch2's own --filenames-as-tags drops the folder, and so takes wal/format.cpp for snapshot/format.cpp.
#if __has_include(<catch2/catch_session.hpp>)
#include <catch2/catch_session.hpp>
#include <catch2/catch_test_case_info.hpp>
#include <catch2/interfaces/catch_interfaces_registry_hub.hpp>
#include <catch2/interfaces/catch_interfaces_testcase.hpp>
#else
#define CATCH_CONFIG_RUNNER
#include <new> // Catch2 2 needs it, and libc++ does not include it in passing.

#include <catch2/catch.hpp>
#endif

#include <iostream>
#include <string>
#include <string_view>
#include <vector>

namespace {

/// Gives the tag [chosen] to the cases of a source file, except hidden ones. Returns whether it has any.
bool choose_cases_of(std::string const& file)
{
    bool found = false;
    for (auto const& test : Catch::getRegistryHub().getTestCaseRegistry().getAllTests()) {
#ifdef CATCH_CONFIG_RUNNER
        auto& info = const_cast<Catch::TestCase&>(test);
        auto& tags = info.lcaseTags;
#else
        auto& info = const_cast<Catch::TestCaseInfo&>(test.getTestCaseInfo());
        auto& tags = info.tags;
#endif
        if (std::string_view(info.lineInfo.file).ends_with('/' + file) && !info.isHidden()) {
            tags.emplace_back("chosen");
            found = true;
        }
    }
    return found;
}

} // namespace

int main(int argc, char* argv[])
{
    std::vector<char const*> arguments(argv, argv + argc);
    bool const of_one_file = argc >= 3 && std::string_view(argv[1]) == "--file";
    if (of_one_file) {
        if (!choose_cases_of(argv[2])) {
            std::cerr << argv[0] << " has no test case from " << argv[2] << '\n';
            return 2;
        }
        arguments[1] = "[chosen]";
        arguments.erase(arguments.begin() + 2);
    }
    Catch::Session session;
#ifndef CATCH_CONFIG_RUNNER
    // Catch2 3 would draw the seed and the order of cases anew for each run.
    session.configData().rngSeed = 0;
    session.configData().runOrder = Catch::TestRunOrder::Declared;
#endif
    if (int const wrong = session.applyCommandLine(static_cast<int>(arguments.size()), arguments.data()); wrong != 0)
        return wrong;
#ifdef CATCH_CONFIG_RUNNER
    auto const no_match = Catch::WarnAbout::NoTests;
#else
    auto const no_match = Catch::WarnAbout::UnmatchedTestSpec;
    // A file whose cases all skip, because what they need is not on this machine, has not failed.
    session.configData().allowZeroTests = argc == (of_one_file ? 3 : 1);
#endif
    // A name that matches no case must not pass.
    session.configData().warnings = static_cast<Catch::WarnAbout::What>(session.configData().warnings | no_match);
    return session.run();
}

#ifdef PERDURE_TEST_DATA
extern char const* const test_data = PERDURE_TEST_DATA;
#endif

// Asio counts the owners of a large executor with an acquire fence, which ThreadSanitizer does not know.
// OpenSSL finds its algorithms in a table without locks, whose atomics are not instrumented.
extern "C" char const* __tsan_default_suppressions()
{
    return "race:boost::asio::execution::detail::any_executor_base::destroy_shared\n"
           "race:ossl_ht_get\n";
}
