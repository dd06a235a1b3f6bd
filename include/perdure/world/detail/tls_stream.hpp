// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_TLS_STREAM_HPP
#define PERDURE_WORLD_DETAIL_TLS_STREAM_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/world/detail/any_streams.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/detail/tls_cipher.hpp>

#include <boost/asio/buffer.hpp>
#include <boost/asio/cancellation_type.hpp>
#include <boost/asio/error.hpp>

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/** Moves the bytes of a tls_cipher through a stream of some World.
 *
 *  asio::ssl::stream writes one buffer and one record at a time, each in its own turn of the loop.
 *  This class passes several records to each system call, and can write at once.
 *
 *  Encrypted bytes cannot be given back to the caller. So those that the socket does not take follow
 *  in the background, and no more are encrypted meanwhile, except for one write that waits.
 *
 *  Operations below own this object and the caller's handlers, so a loop that is destroyed frees all.
 */
class tls_driver : public std::enable_shared_from_this<tls_driver> {
public:
    tls_driver(std::unique_ptr<stream_inside> stream,
               std::shared_ptr<tls_authentication const> authentication, std::string host)
        : below(std::move(stream)), cipher(std::move(authentication), std::move(host))
    {
    }

    /// The handshake of the side that has connected.
    void shake_hands(world_completion done)
    {
        cipher.dial();
        flush();
        if (cipher.error() || cipher.is_open())
            return done(cipher.error());
        auto const executor = done.get_executor();
        auto const slot = done.get_cancellation_slot();
        receive(executor, slot, [this, done = std::move(done)](error_code ec) mutable {
            ec ? done(ec) : shake_hands(std::move(done));
        });
    }

    /// @param may_complete  the caller is a completion, not the function that starts the read
    void read(std::unique_ptr<read_operation> o, bool may_complete)
    {
        if (cipher.is_plain() && !cipher.has_input())
            return below->read_some(std::move(o));
        o->result = cipher.decrypt(o->buffers());
        flush();
        auto const ec = o->result != 0 ? error_code() : cipher.error();
        if (o->result != 0 || ec || asio::buffer_size(o->buffers()) == 0)
            return may_complete ? o.release()->complete(ec) : complete_later(std::move(o), ec);
        auto const executor = o->executor;
        auto const slot = o->slot;
        receive(executor, slot, [this, o = std::move(o)](error_code failed) mutable {
            failed ? o.release()->complete(failed) : read(std::move(o), true);
        });
    }

    /// Completes when the stream below has taken the encrypted bytes.
    void write(std::unique_ptr<write_operation> o)
    {
        if (cipher.is_plain())
            return below->write_some(std::move(o));
        o->result = send(o->buffers());
        auto const rest = backlog_.lock();
        if (!rest || write_error_)
            return complete_later(std::move(o), write_error_);
        if (o->slot.is_connected())
            o->slot.assign([weak = weak_from_this()](asio::cancellation_type) {
                if (auto const self = weak.lock())
                    self->below->cancel();
            });
        rest->waiter = std::move(o);
    }

    std::size_t write_at_once(std::span<asio::const_buffer const> from, error_code& ec)
    {
        if (cipher.is_plain())
            return below->write_at_once(from, ec);
        auto const taken = backlog_.expired() ? send(from) : 0;
        ec = write_error_;
        return taken;
    }

    /// Sends no close_notify. Messages carry their own length, so a truncation is noticed.
    void shutdown(error_code& ec)
    {
        ec = {};
        if (auto const rest = backlog_.lock())
            rest->shuts_down = true;
        else
            below->shutdown(ec);
    }

    std::unique_ptr<stream_inside> const below;
    tls_cipher cipher;
    bool has_activity = false; ///< See stream_inside::take_activity.

private:
    /// Encrypted bytes that the stream below has not taken at once.
    struct backlog {
        std::vector<char> bytes{};
        std::size_t written = 0;
        std::unique_ptr<write_operation> waiter{};
        bool shuts_down = false;
    };

    template <class Operation>
    static void complete_later(std::unique_ptr<Operation> o, error_code ec)
    {
        auto const executor = o->executor;
        run_on(executor, [o = std::move(o), ec]() mutable { o.release()->complete(ec); });
    }

    /// Reads from below into the cipher, and calls `then(error_code)` while this object lives.
    template <class Then>
    void receive(asio::any_io_executor const& executor, asio::cancellation_slot slot, Then then)
    {
        auto handler = [self = shared_from_this(), then = std::move(then)](error_code ec,
                                                                           std::size_t n) mutable {
            self->cipher.received(n);
            self->has_activity = self->has_activity || n != 0;
            then(ec == asio::error::eof ? self->cipher.end_of_input() : ec);
        };
        auto o = std::make_unique<result_operation<read_operation, std::size_t, decltype(handler)>>(
            std::move(handler), executor);
        o->slot = slot;
        o->set_buffers(cipher.room());
        below->read_some(std::move(o));
    }

    /// Encrypts and writes until the stream below falls behind. @returns the plain bytes taken.
    std::size_t send(std::span<asio::const_buffer const> from)
    {
        std::size_t taken = 0;
        for (auto const all = asio::buffer_size(from); taken != all && !write_error_;) {
            taken += cipher.encrypt(from, taken, write_error_);
            flush();
            if (!backlog_.expired())
                break;
        }
        return write_error_ ? 0 : taken;
    }

    void flush()
    {
        auto& output = cipher.output();
        if (output.empty() || !backlog_.expired())
            return;
        asio::const_buffer const all(output.data(), output.size());
        auto const n = write_error_ ? 0 : below->write_at_once({&all, 1}, write_error_);
        if (n != output.size() && !write_error_) {
            auto const rest = std::make_shared<backlog>();
            rest->bytes.assign(output.begin() + static_cast<std::ptrdiff_t>(n), output.end());
            backlog_ = rest;
            write_backlog(rest);
        }
        output.clear();
    }

    void write_backlog(std::shared_ptr<backlog> const& rest)
    {
        auto handler = [self = shared_from_this(), rest](error_code ec, std::size_t n) {
            rest->written += n;
            self->on_written(rest, ec);
        };
        auto o =
            std::make_unique<result_operation<write_operation, std::size_t, decltype(handler)>>(
                std::move(handler), below->executor());
        o->set_buffers(asio::buffer(rest->bytes) + rest->written);
        below->write_some(std::move(o));
    }

    void on_written(std::shared_ptr<backlog> const& rest, error_code ec)
    {
        if (rest->written == rest->bytes.size()) {
            rest->bytes.clear();
            rest->bytes.swap(cipher.output());
            rest->written = 0;
        }
        if (!ec && !rest->bytes.empty())
            return write_backlog(rest);
        backlog_.reset();
        if (ec)
            write_error_ = ec;
        if (error_code ignored; rest->shuts_down)
            below->shutdown(ignored);
        if (!rest->waiter)
            return;
        rest->waiter->slot.clear();
        if (ec)
            rest->waiter->result = 0;
        auto const executor = rest->waiter->executor;
        dispatch_to(executor,
                    [o = std::move(rest->waiter), ec]() mutable { o.release()->complete(ec); });
    }

    std::weak_ptr<backlog> backlog_; ///< The write below owns it.
    error_code write_error_;         ///< A record may be cut, so nothing can follow.
};

/// A stream of some World under TLS. An accepted stream does its handshake with the first read, so
/// that one slow client cannot block the acceptor. Use it only on its own executor.
class tls_stream final : public stream_inside {
public:
    /// @param host  see tls_authentication::begin
    tls_stream(std::unique_ptr<stream_inside> below,
               std::shared_ptr<tls_authentication const> authentication, std::string host = {})
        : driver_(std::make_shared<tls_driver>(std::move(below), std::move(authentication),
                                               std::move(host)))
    {
    }
    ~tls_stream() override
    {
        if (error_code ignored; driver_->below->is_open()) // A write may still own the driver.
            driver_->below->close(ignored);
    }

    asio::any_io_executor executor() const override { return driver_->below->executor(); }
    bool is_open() const override { return driver_->below->is_open(); }
    asio::ip::tcp::endpoint remote_endpoint(error_code& ec) const override
    {
        return driver_->below->remote_endpoint(ec);
    }
    void connect(asio::ip::tcp::endpoint const& to, world_completion done) override
    {
        auto const executor = done.get_executor();
        auto const slot = done.get_cancellation_slot();
        auto then = [driver = driver_, done = std::move(done)](error_code ec) mutable {
            ec ? done(ec) : driver->shake_hands(std::move(done));
        };
        driver_->below->connect(to, {new wait_operation(std::move(then)), executor, slot});
    }
    void read_some(std::unique_ptr<read_operation> o) override
    {
        driver_->read(std::move(o), false);
    }
    void write_some(std::unique_ptr<write_operation> o) override { driver_->write(std::move(o)); }
    std::size_t write_at_once(std::span<asio::const_buffer const> from, error_code& ec) override
    {
        return driver_->write_at_once(from, ec);
    }
    void limit_unsent(std::size_t bytes) override { driver_->below->limit_unsent(bytes); }
    void shutdown(error_code& ec) override { driver_->shutdown(ec); }
    void cancel() override { driver_->below->cancel(); }
    void close(error_code& ec) override { driver_->below->close(ec); }
    peer_proof proof() const override { return driver_->cipher.proof(); }
    bool take_activity() override { return std::exchange(driver_->has_activity, false); }

private:
    std::shared_ptr<tls_driver> driver_;
};

class tls_acceptor final : public acceptor_inside {
public:
    tls_acceptor(std::unique_ptr<acceptor_inside> below,
                 std::shared_ptr<tls_authentication const> authentication)
        : below_(std::move(below)), authentication_(std::move(authentication))
    {
    }
    void open(asio::ip::tcp::endpoint const& at, error_code& ec) override { below_->open(at, ec); }
    asio::ip::tcp::endpoint local_endpoint(error_code& ec) const override
    {
        return below_->local_endpoint(ec);
    }
    void accept(std::unique_ptr<accept_operation> o) override
    {
        below_->accept(std::make_unique<accepting>(std::move(o), authentication_));
    }
    void cancel() override { below_->cancel(); }
    void close(error_code& ec) override { below_->close(ec); }

private:
    struct accepting final : accept_operation {
        accepting(std::unique_ptr<accept_operation> o, std::shared_ptr<tls_authentication const> a)
            : outer(std::move(o)), authentication(std::move(a))
        {
            executor = outer->executor;
            slot = outer->slot;
        }
        void complete(error_code ec) override
        {
            outer->result = std::make_unique<tls_stream>(std::move(result), authentication);
            auto* const o = outer.release();
            delete this;
            o->complete(ec);
        }
        std::unique_ptr<accept_operation> outer;
        std::shared_ptr<tls_authentication const> authentication;
    };

    std::unique_ptr<acceptor_inside> below_;
    std::shared_ptr<tls_authentication const> authentication_;
};

class tls_streams final : public streams_inside {
public:
    tls_streams(std::shared_ptr<streams_inside const> below,
                std::shared_ptr<tls_authentication const> authentication)
        : below_(std::move(below)), authentication_(std::move(authentication))
    {
    }
    void resolve(std::string const& host, std::string const& port,
                 std::unique_ptr<resolve_operation> o) const override
    {
        below_->resolve(host, port, std::move(o));
    }
    std::unique_ptr<stream_inside> make_stream() const override { return make_stream_to({}); }
    std::unique_ptr<stream_inside> make_stream_to(std::string const& host) const override
    {
        if (authentication_->dials_plain())
            return below_->make_stream();
        return std::make_unique<tls_stream>(below_->make_stream(), authentication_, host);
    }
    std::unique_ptr<acceptor_inside> make_acceptor() const override
    {
        return std::make_unique<tls_acceptor>(below_->make_acceptor(), authentication_);
    }

private:
    std::shared_ptr<streams_inside const> below_;
    std::shared_ptr<tls_authentication const> authentication_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
