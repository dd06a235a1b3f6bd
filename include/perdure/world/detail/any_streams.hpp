// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_ANY_STREAMS_HPP
#define PERDURE_WORLD_DETAIL_ANY_STREAMS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/new_shared.hpp>
#include <perdure/world/concepts.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/initiation.hpp>
#include <perdure/world/detail/peer_proof.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/associated_executor.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <array>
#include <concepts>
#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

class system_stream;

/// A read or write that some World has under way. It keeps the list of buffers, which the World views.
template <class Buffer>
struct transfer_operation : world_operation {
    static constexpr std::size_t buffers_max = 16;

    /// A longer list is cut: a stream may always move less.
    template <class Buffers>
    void set_buffers(Buffers const& all)
    {
        auto const end = asio::buffer_sequence_end(all);
        for (auto at = asio::buffer_sequence_begin(all); at != end && count != buffers_max; ++at)
            list[count++] = *at;
    }
    std::span<Buffer const> buffers() const { return {list.data(), count}; }

    using result_type = std::size_t; ///< Bytes that were moved.

    std::array<Buffer, buffers_max> list{};
    std::size_t count = 0;
    result_type result = 0; ///< Set before complete().
};
using read_operation = transfer_operation<asio::mutable_buffer>;
using write_operation = transfer_operation<asio::const_buffer>;

/// A stream of some World; see has_streams.
struct stream_inside {
    virtual ~stream_inside() = default;
    virtual asio::any_io_executor executor() const = 0;
    virtual bool is_open() const = 0;
    virtual asio::ip::tcp::endpoint remote_endpoint(error_code&) const = 0;
    virtual void connect(asio::ip::tcp::endpoint const&, world_completion) = 0;
    virtual void read_some(std::unique_ptr<read_operation>) = 0;
    virtual void write_some(std::unique_ptr<write_operation>) = 0;
    /// Writes what the system takes without waiting. Precondition: no write is in flight.
    /// @returns the number of bytes; always 0 for a stream that only writes asynchronously.
    virtual std::size_t write_at_once(std::span<asio::const_buffer const>, error_code&)
    {
        return 0;
    }
    /// Makes writes wait while the system holds so many bytes that it has not sent, if it can.
    virtual void limit_unsent(std::size_t) {}
    virtual void shutdown(error_code&) = 0;
    virtual void cancel() = 0;
    virtual void close(error_code&) = 0;
    /// What the other side has proved, once bytes have arrived or the stream has failed.
    virtual peer_proof proof() const { return {}; }
    /// Whether bytes have arrived since the last call, even if no read could deliver them yet.
    /// Always false for a stream whose reads deliver each byte at once.
    virtual bool take_activity() { return false; }
};

/// An accept that some World has under way.
struct accept_operation : world_operation {
    using result_type = std::unique_ptr<stream_inside>;
    result_type result; ///< Set before complete().
};

/// An acceptor of some World; see has_streams.
struct acceptor_inside {
    virtual ~acceptor_inside() = default;
    virtual void open(asio::ip::tcp::endpoint const&, error_code&) = 0;
    virtual asio::ip::tcp::endpoint local_endpoint(error_code&) const = 0;
    virtual void accept(std::unique_ptr<accept_operation>) = 0;
    virtual void cancel() = 0;
    virtual void close(error_code&) = 0;
};

/// A name that some World looks up.
struct resolve_operation : world_operation {
    using result_type = std::vector<asio::ip::tcp::endpoint>;
    result_type result; ///< Set before complete().
};

/// The factory for the streams of some World.
struct streams_inside {
    virtual ~streams_inside() = default;
    /// Only the real World resolves names. Other Worlds report host_not_found.
    virtual void resolve(std::string const& host, std::string const& port,
                         std::unique_ptr<resolve_operation>) const = 0;
    virtual std::unique_ptr<stream_inside> make_stream() const = 0;
    /// Makes a stream to the server with this name or address. If the stream authenticates servers,
    /// the server must prove that identity.
    virtual std::unique_ptr<stream_inside> make_stream_to(std::string const& /* host */) const
    {
        return make_stream();
    }
    virtual std::unique_ptr<acceptor_inside> make_acceptor() const = 0;
};

/// The handler of such an operation, of one type for all; `wrap` makes its result of the World's.
template <class Operation, class Wrap>
class result_completion {
public:
    result_completion(std::unique_ptr<Operation> o, Wrap wrap)
        : operation_(std::move(o)), wrap_(wrap)
    {
    }

    using executor_type = asio::any_io_executor;
    executor_type get_executor() const noexcept { return operation_->executor; }
    using cancellation_slot_type = asio::cancellation_slot;
    cancellation_slot_type get_cancellation_slot() const noexcept { return operation_->slot; }

    template <class Result>
    void operator()(error_code ec, Result result)
    {
        operation_->result = wrap_(std::move(result));
        operation_.release()->complete(ec);
    }

private:
    std::unique_ptr<Operation> operation_;
    Wrap wrap_;
};

/// Such an operation with the user's handler, which takes a Result.
template <class Operation, class Result, class Handler>
struct result_operation final : Operation {
    result_operation(Handler h, asio::any_io_executor const& home) : handler(std::move(h))
    {
        this->executor = asio::get_associated_executor(handler, home);
        this->slot = asio::get_associated_cancellation_slot(handler);
    }
    void complete(error_code ec) override
    {
        Handler h = std::move(handler);
        Result r(std::move(this->result));
        delete this;
        std::move(h)(ec, std::move(r));
    }

    Handler handler;
};

/// Calls the optional functions of stream_inside on a stream that has them, even in private.
struct stream_access {
    template <class Stream>
    static std::size_t write_at_once([[maybe_unused]] Stream& s,
                                     [[maybe_unused]] std::span<asio::const_buffer const> from,
                                     [[maybe_unused]] error_code& ec)
    {
        if constexpr (std::same_as<Stream, system_stream> || std::same_as<Stream, any_stream>)
            return s.write_at_once(from, ec);
        else
            return 0;
    }
    template <class Stream>
    static void limit_unsent([[maybe_unused]] Stream& s, [[maybe_unused]] std::size_t bytes)
    {
        if constexpr (std::same_as<Stream, system_stream> || std::same_as<Stream, any_stream> ||
                      requires { s.limit_unsent(bytes); })
            s.limit_unsent(bytes);
    }
};

template <class Stream>
struct stream_adapter final : stream_inside {
    explicit stream_adapter(Stream s) : stream(std::move(s)) {}

    asio::any_io_executor executor() const override { return stream.get_executor(); }
    bool is_open() const override { return stream.is_open(); }
    asio::ip::tcp::endpoint remote_endpoint(error_code& ec) const override
    {
        return stream.remote_endpoint(ec);
    }
    void connect(asio::ip::tcp::endpoint const& to, world_completion done) override
    {
        stream.async_connect(to, std::move(done));
    }
    void read_some(std::unique_ptr<read_operation> o) override
    {
        auto const buffers = o->buffers();
        stream.async_read_some(buffers, result_completion(std::move(o), as_it_is));
    }
    void write_some(std::unique_ptr<write_operation> o) override
    {
        auto const buffers = o->buffers();
        stream.async_write_some(buffers, result_completion(std::move(o), as_it_is));
    }
    std::size_t write_at_once(std::span<asio::const_buffer const> from, error_code& ec) override
    {
        return stream_access::write_at_once(stream, from, ec);
    }
    void limit_unsent(std::size_t bytes) override { stream_access::limit_unsent(stream, bytes); }
    void shutdown(error_code& ec) override { stream.shutdown(ec); }
    void cancel() override { stream.cancel(); }
    void close(error_code& ec) override { stream.close(ec); }

    static constexpr auto as_it_is = [](std::size_t moved) { return moved; };

    Stream stream;
};

template <class World>
struct acceptor_adapter final : acceptor_inside {
    explicit acceptor_adapter(World const& w) : acceptor(w) {}

    void open(asio::ip::tcp::endpoint const& at, error_code& ec) override { acceptor.open(at, ec); }
    asio::ip::tcp::endpoint local_endpoint(error_code& ec) const override
    {
        return acceptor.local_endpoint(ec);
    }
    void accept(std::unique_ptr<accept_operation> o) override
    {
        using stream = typename World::stream;
        acceptor.async_accept(result_completion(std::move(o), [](stream accepted) {
            return std::make_unique<stream_adapter<stream>>(std::move(accepted));
        }));
    }
    void cancel() override { acceptor.cancel(); }
    void close(error_code& ec) override { acceptor.close(ec); }

    typename World::acceptor acceptor;
};

/// Asks the system for a name: see name_lookups.hpp, which the real World includes.
template <class World>
void look_up(World const& world, std::string const& host, std::string const& port,
             std::unique_ptr<resolve_operation>);

/// Only looks up names, and makes no streams, so that a program without TCP does not compile it.
template <class World>
struct names_adapter final : streams_inside {
    explicit names_adapter(World w) : world(std::move(w)) {}
    void resolve(std::string const& host, std::string const& port,
                 std::unique_ptr<resolve_operation> o) const override
    {
        look_up(world, host, port, std::move(o));
    }
    std::unique_ptr<stream_inside> make_stream() const override { return nullptr; }
    std::unique_ptr<acceptor_inside> make_acceptor() const override { return nullptr; }

    World world;
};

template <class World>
struct streams_adapter final : streams_inside {
    explicit streams_adapter(World w) : world(std::move(w)) {}
    void resolve(std::string const& host, std::string const& port,
                 std::unique_ptr<resolve_operation> o) const override
    {
        if constexpr (blocks_threads<World>) {
            look_up(world, host, port, std::move(o));
        } else {
            auto const executor = o->executor;
            run_on(executor, [o = std::move(o)]() mutable {
                o.release()->complete(asio::error::host_not_found);
            });
        }
    }
    std::unique_ptr<stream_inside> make_stream() const override
    {
        using stream = typename World::stream;
        return std::make_unique<stream_adapter<stream>>(stream(world));
    }
    std::unique_ptr<acceptor_inside> make_acceptor() const override
    {
        return std::make_unique<acceptor_adapter<World>>(world);
    }

    World world;
};

/// Resolves a host name, and calls handler(error_code, std::vector<tcp::endpoint>).
template <class Handler>
void resolve(any_world const& world, std::string const& host, std::string const& port,
             Handler handler)
{
    using operation = result_operation<resolve_operation, resolve_operation::result_type, Handler>;
    world.streams()->resolve(host, port,
                             std::make_unique<operation>(std::move(handler), world.get_executor()));
}

/// Returns the type-erased streams that streams_of adds to an any_world.
template <class World>
std::shared_ptr<streams_inside const> erase_streams(World const& world)
{
    return new_shared<streams_adapter<World>>(world);
}

/** A type-erased byte stream, so that code that uses streams is compiled once for all Worlds.
 *
 *  It meets the requirements of has_streams; a read or write takes its memory from the heap, and
 *  moves at most 16 buffers.
 *
 *  @par Thread safety  As that of the wrapped object.
 */
class any_stream {
public:
    using executor_type = asio::any_io_executor;
    using endpoint = asio::ip::tcp::endpoint; ///< Addresses are those of Asio.
    using lowest_layer_type = any_stream;     ///< For layers over it.

    /// A closed stream. Precondition: the World has its streams, see any_world::with.
    explicit any_stream(any_world const& w) : inside_(w.streams()->make_stream()) {}
    /// Precondition: `inside` is not null.
    explicit any_stream(std::unique_ptr<detail::stream_inside> inside) : inside_(std::move(inside))
    {
    }

    executor_type get_executor() const { return inside_->executor(); }
    lowest_layer_type& lowest_layer() noexcept { return *this; }
    lowest_layer_type const& lowest_layer() const noexcept { return *this; }

    bool is_open() const { return inside_->is_open(); }
    endpoint remote_endpoint(error_code& ec) const { return inside_->remote_endpoint(ec); }
    void shutdown(error_code& ec) { inside_->shutdown(ec); }
    void cancel() { inside_->cancel(); }
    void close(error_code& ec) { inside_->close(ec); }
    bool take_activity() { return inside_->take_activity(); } ///< See stream_inside.
    friend peer_proof proof_of(any_stream const& s) { return s.inside_->proof(); }

    template <class Token = asio::deferred_t>
    [[nodiscard]] auto async_connect(endpoint const& peer, Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code)>(
            detail::initiation(this,
                               [](auto handler, any_stream* self, endpoint const& to) {
                                   self->inside_->connect(
                                       to, detail::make_completion(std::move(handler),
                                                                   self->get_executor()));
                               }),
            token, peer);
    }

    template <class Buffers, class Token = asio::deferred_t>
    [[nodiscard]] auto async_read_some(Buffers const& buffers, Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code, std::size_t)>(
            detail::initiation(this,
                               [](auto handler, any_stream* self, Buffers const& to) {
                                   self->inside_->read_some(self->transfer<detail::read_operation>(
                                       std::move(handler), to));
                               }),
            token, buffers);
    }

    template <class Buffers, class Token = asio::deferred_t>
    [[nodiscard]] auto async_write_some(Buffers const& buffers, Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code, std::size_t)>(
            detail::initiation(this,
                               [](auto handler, any_stream* self, Buffers const& from) {
                                   self->inside_->write_some(
                                       self->transfer<detail::write_operation>(std::move(handler),
                                                                               from));
                               }),
            token, buffers);
    }

private:
    friend detail::stream_access;

    std::size_t write_at_once(std::span<asio::const_buffer const> from, error_code& ec)
    {
        return inside_->write_at_once(from, ec);
    }
    void limit_unsent(std::size_t bytes) { inside_->limit_unsent(bytes); }

    template <class Operation, class Handler, class Buffers>
    std::unique_ptr<Operation> transfer(Handler handler, Buffers const& buffers) const
    {
        auto o = std::make_unique<detail::result_operation<Operation, std::size_t, Handler>>(
            std::move(handler), get_executor());
        o->set_buffers(buffers);
        return o;
    }

    std::unique_ptr<detail::stream_inside> inside_;
};

/// Accepts byte streams of any World. See any_stream, and has_streams for the expressions.
/// @par Thread safety  As that of the wrapped object.
class any_acceptor {
public:
    using executor_type = asio::any_io_executor;
    using endpoint = asio::ip::tcp::endpoint; ///< Addresses are those of Asio.

    /// A closed acceptor. Precondition: the World has its streams, see any_world::with.
    explicit any_acceptor(any_world const& w)
        : executor_(w.get_executor()), inside_(w.streams()->make_acceptor())
    {
    }

    executor_type get_executor() const noexcept { return executor_; }
    void open(endpoint const& local, error_code& ec) { inside_->open(local, ec); }
    endpoint local_endpoint(error_code& ec) const { return inside_->local_endpoint(ec); }
    void cancel() { inside_->cancel(); }
    void close(error_code& ec) { inside_->close(ec); }

    template <class Token = asio::deferred_t>
    [[nodiscard]] auto async_accept(Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code, any_stream)>(
            detail::initiation(this,
                               [](auto handler, any_acceptor* self) {
                                   using operation =
                                       detail::result_operation<detail::accept_operation,
                                                                any_stream, decltype(handler)>;
                                   self->inside_->accept(std::make_unique<operation>(
                                       std::move(handler), self->executor_));
                               }),
            token);
    }

private:
    executor_type executor_;
    std::unique_ptr<detail::acceptor_inside> inside_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
