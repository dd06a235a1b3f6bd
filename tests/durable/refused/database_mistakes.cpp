// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Uses that a state in a database cannot support: see mistakes.sh. Compilers instantiate templates
// in different orders, so the errors that lie deepest come last.

#include <perdure/durable/detail/database/database_edge.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/replicated/rehearse.hpp>

#include <boost/asio/io_context.hpp>

#include <cstdint>
#include <ostream>

struct table {
    perdure::embedded_database& database();
    void apply(int);
};
struct with_digest : table {
    std::uint64_t state_digest() const;
};
struct with_previous : table {
    using previous_version = table;
};

#if defined(MISTAKES) // Linters see a file that compiles.
void use(boost::asio::io_context& io, perdure::durable<table, int>& s, std::ostream& out)
{
    perdure::durable_options const options;
    perdure::error_code ec;
    // error: read it with async_query
    s.state();
    // error: a rehearsal would change the database
    perdure::rehearse<table, int>(options, out, ec);
    // error: a database_state has no state_digest
    perdure::durable<with_digest, int> const digested(io, options);
    // error: a database_state has no previous_version
    perdure::durable<with_previous, int> const upgraded(io, options);
}
#endif
