// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_STORE_HPP
#define PERDURE_SNAPSHOT_STORE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/fwd.hpp>
#include <perdure/snapshot/backend.hpp>
#include <perdure/snapshot/codec.hpp>
#include <perdure/snapshot/detail/store/encoded_value.hpp>
#include <perdure/snapshot/detail/store/snapshot_edge.hpp>
#include <perdure/snapshot/detail/store/snapshot_engine.hpp>
#include <perdure/snapshot/slices.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/initiation.hpp>
#include <perdure/world/detail/last_token.hpp>
#include <perdure/world/detail/owned_engine.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/assert.hpp>
#include <boost/system/system_error.hpp>

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace perdure {

/** Saves and loads the state of a program in a directory of snapshots.
 *
 *  A snapshot appears whole or not at all, is verified to the last byte before any of it is
 *  believed, and at least two generations are kept, so that a bad one costs nothing but a longer replay of
 *  the log. A bad one is put aside, never deleted. One store at a time has the directory.
 *
 *      perdure::snapshot_store store(io, "state", {.type = "accounts"});
 *      co_await store.async_save(accounts);
 *      auto loaded = store.load_newest<accounts_t>();
 *
 *  Saves run one file job per chunk (1 MiB), so that other jobs of the same World, such as the
 *  flushes of a log, come between. Several saves and loads may be under way at once.
 *
 *  Destroying the store cancels its operations as if each was cancelled; store and loop may be
 *  destroyed in any order. A new store of this process waits for the last file job of the old one.
 *
 *  @par Thread safety  async_ functions: any thread. All others, and destruction: on its executor, which
 *                      must be a strand if several threads run the loop.
 */
template <class World>
class basic_snapshot_store {
    static_assert(detail::brings_files<World>, "a snapshot store needs a World with files");

    using engine = detail::snapshot_engine;

public:
    using executor_type = typename detail::executor_of_world<World>::type;

    /** Touches nothing: the directory is made, locked and cleaned by the first operation.
     *
     *  @throws std::invalid_argument naming field, value and rule.
     */
    template <world_source<World> Source>
    basic_snapshot_store(Source&& source, std::string directory, snapshot_options options = {})
        : engine_(detail::make_snapshot_engine(detail::erase_source_without_timers<World>(std::forward<Source>(source)),
                                               std::move(directory), std::move(options)))
    {
    }

    /** On another back end than a directory, such as object_backend for a bucket of S3.
     *
     *  Its calls hold up no other file jobs. Destroying the store waits for the call that frees the storage.
     *  Separately compiled, it needs perdure/snapshot.hpp or perdure/snapshot/s3.hpp.
     *
     *  @throws std::invalid_argument naming field, value and rule.
     */
    template <world_source<World> Source, snapshot_backend Backend>
    basic_snapshot_store(Source&& source, Backend backend, snapshot_options options = {})
        : engine_(detail::make_snapshot_engine(
              detail::erase_source_without_timers<World>(std::forward<Source>(source)).apart(),
              std::move(backend), std::move(options)))
    {
    }

    basic_snapshot_store(basic_snapshot_store&&) noexcept = default;
    basic_snapshot_store& operator=(basic_snapshot_store&&) noexcept = default;

    executor_type get_executor() const noexcept { return detail::unerased<executor_type>(engine_.shared()->executor()); }

    /** Makes a snapshot of `value`, which includes all records of the log before `position`.
     *
     *  The value is encoded before the initiating function returns (deferred: before the operation starts), so it
     *  may change afterwards; the encoded bytes stay in memory until they are written. For states
     *  too big for that see async_save_in_slices and async_save_view.
     *
     *  With the portable_codec, and a T that has a default constructor, the bytes are loaded on trial first, off the loop:
     *  see snapshot_options::trial_load. If a class saves a number through a local variable, the trial runs before this function
     *  returns, because the load may assign a static counter.
     *
     *  @par Completion signature        void(error_code, snapshot_info)
     *  @par Errors                      errc::cannot_encode: the type threw; errc::too_large: objects lie deeper than
     *                                   archive_limits::depth_max, or the ids are used up, which
     *                                   only a file with an id near 2^62 can do; errc::cannot_decode: the trial load failed;
     *                                   errc::no_space, errc::locked, or what the system reported. snapshot_info::detail
     *                                   says what the type said, and where. Nothing was published, unless making the name
     *                                   durable failed: then the snapshot may exist, and is whole if it does.
     *  @par Per-operation cancellation  terminal, partial, total: until publishing has begun, nothing
     *                                   is published and the operation ends with operation_aborted; from then on
     *                                   it ends truthfully.
     *  @par Executor                    the handler's associated executor, else get_executor(); never inline.
     *  @par Object lifetimes            value lives until the operation begins (a deferred one: until it is called); nothing from then on.
     */
    template <class T,
              asio::completion_token_for<void(error_code, snapshot_info)> Token = asio::deferred_t>
        requires snapshot_codec<portable_codec, T>
    [[nodiscard]] auto async_save(T const& value, std::uint64_t position, Token&& token = {})
    {
        return async_save(value, position, portable_codec{}, std::forward<Token>(token));
    }

    /// The same for a state that belongs to no log: its position is 0.
    template <class T,
              asio::completion_token_for<void(error_code, snapshot_info)> Token = asio::deferred_t>
        requires snapshot_codec<portable_codec, T>
    [[nodiscard]] auto async_save(T const& value, Token&& token = {})
    {
        return async_save(value, 0, portable_codec{}, std::forward<Token>(token));
    }

    /// The same with another codec.
    template <class T, snapshot_codec<T> Codec,
              asio::completion_token_for<void(error_code, snapshot_info)> Token = asio::deferred_t>
    [[nodiscard]] auto async_save(T const& value, std::uint64_t position, Codec codec,
                                  Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code, snapshot_info)>(
            initiation<start_save>(engine_, {}), token, std::cref(value), std::uint64_t(position),
            std::move(codec));
    }

    /// The same for bytes that are serialized already. load_newest<std::vector<std::byte>, bytes_codec> gives them back.
    template <asio::completion_token_for<void(error_code, snapshot_info)> Token = asio::deferred_t>
    [[nodiscard]] auto async_save_bytes(std::vector<std::byte> bytes, std::uint64_t position,
                                        Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code, snapshot_info)>(
            initiation<start_save>(engine_, {}), token,
            std::move(bytes), std::uint64_t(position), bytes_codec{});
    }

    /** Makes a snapshot a slice at a time, on the loop, so that no other work waits long and only a
     *  few chunks are in memory.
     *
     *  *Cooperative*: the state does not change until it completes, or the generator owns a copy. *Fuzzy*: it goes
     *  on changing. Then `position` is that of now, before the first slice; the snapshot holds some of the changes
     *  of later records, and replaying from `position` must come to the same state whether they are in it or not: each
     *  record sets what it touches, whatever was there. What it holds is whole only once the log is
     *  durable up to where it was when the save completed.
     *
     *  Load it with slices_codec.
     *
     *  @param generator  used until completion; what it refers to must live until then.
     *  @throws std::invalid_argument naming field, value and rule of the options.
     *  @par Completion signature, errors, cancellation, executor  as async_save.
     */
    template <slice_generator Generator,
              asio::completion_token_for<void(error_code, snapshot_info)> Token = asio::deferred_t>
    [[nodiscard]] auto async_save_in_slices(Generator generator, std::uint64_t position,
                                            slice_options options = {}, Token&& token = {})
    {
        check(options);
        std::vector<Generator> parts;
        parts.push_back(std::move(generator));
        return asio::async_initiate<Token, void(error_code, snapshot_info)>(
            initiation<start_slices>(engine_, {}), token, std::move(parts), std::uint64_t(position),
            options, std::optional<asio::any_io_executor>());
    }
    /// The same with the default options.
    template <slice_generator Generator,
              detail::token_instead_of<slice_options, void(error_code, snapshot_info)> Token>
    [[nodiscard]] auto async_save_in_slices(Generator generator, std::uint64_t position,
                                            Token&& token)
    {
        return async_save_in_slices(std::move(generator), position, slice_options(),
                                    std::forward<Token>(token));
    }

    /** Makes a snapshot of an immutable view, encoded on `elsewhere`, such as the executor of a thread pool.
     *
     *  The generator is called there, by one thread at a time, and owns what it reads: a copy, a shared pointer
     *  to a state that is never changed, the root of a persistent tree. `elsewhere` must not run after the loop
     *  was destroyed: join the pool first.
     *
     *  @par Completion signature, errors, cancellation, executor  as async_save.
     */
    template <slice_generator Generator, class Executor,
              asio::completion_token_for<void(error_code, snapshot_info)> Token = asio::deferred_t>
        requires std::convertible_to<Executor, asio::any_io_executor>
    [[nodiscard]] auto async_save_view(Generator generator, std::uint64_t position,
                                       Executor elsewhere, Token&& token = {})
    {
        std::vector<Generator> parts;
        parts.push_back(std::move(generator));
        return async_save_partitions(std::move(parts), position, std::move(elsewhere),
                                     std::forward<Token>(token));
    }

    /** The same for a state in parts, each with a generator of its own, encoded side by side on `elsewhere`.
     *
     *  Precondition: 1 to 65536 parts. Load it with async_load_partitions.
     */
    template <slice_generator Generator, class Executor,
              asio::completion_token_for<void(error_code, snapshot_info)> Token = asio::deferred_t>
        requires std::convertible_to<Executor, asio::any_io_executor>
    [[nodiscard]] auto async_save_partitions(std::vector<Generator> parts, std::uint64_t position,
                                             Executor elsewhere, Token&& token = {})
    {
        BOOST_ASSERT(!parts.empty() && parts.size() <= detail::snapshot_format::partitions_max);
        return asio::async_initiate<Token, void(error_code, snapshot_info)>(
            initiation<start_slices>(engine_, {}), token, std::move(parts), std::uint64_t(position),
            slice_options{},
            std::optional<asio::any_io_executor>(asio::any_io_executor(std::move(elsewhere))));
    }

    /** Loads the newest good snapshot that was saved in slices, its partitions decoded side by side on
     *  `elsewhere`: other threads than the loop's and the World's file jobs'.
     *
     *  @par Completion signature  void(error_code, loaded_snapshot<std::vector<T>>): one value a partition.
     *  @par Errors, cancellation, executor  as async_load_newest.
     */
    template <loads_slices T, class Executor,
              asio::completion_token_for<void(error_code, loaded_snapshot<std::vector<T>>)> Token =
                  asio::deferred_t>
        requires std::default_initializable<T> &&
                 std::convertible_to<Executor, asio::any_io_executor>
    [[nodiscard]] auto async_load_partitions(Executor elsewhere, Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code, loaded_snapshot<std::vector<T>>)>(
            initiation<start_load>(engine_, {}), token,
            std::make_shared<detail::partitions_loader<T>>(),
            std::optional<asio::any_io_executor>(asio::any_io_executor(std::move(elsewhere))));
    }

    /** Loads the newest snapshot that is good, on the calling thread.
     *
     *  A snapshot that is damaged in two reads is put aside, and the next older one is
     *  tried; so is one with `load_attempts` interrupted loads, if an older one loads. One whose bytes the
     *  type rejects is passed over and stays where it is. `report` says which. After a fallback the log is needed from the older position.
     *
     *  The value is a fresh object: a failure leaves nothing half loaded. Each chunk is verified before it is decoded, for a
     *  large snapshot by a second thread. So `serialize` may see the intact start of a damaged snapshot, whose value is then destroyed.
     *  Precondition: no operation of this object is outstanding.
     *
     *  @par Errors  errc::no_snapshot: there never was one. errc::no_good_snapshot: there are, and none is good.
     *               errc::wrong_type: the newest good one is of another type or codec. errc::wrong_log: of another log.
     *               errc::unsupported_version: it was written by a newer program, and an older
     *               snapshot would silently lose data. errc::wrong_key: it is encrypted, and its key is missing.
     *               errc::locked: another store has the directory. Else what the system reported.
     *               The value is empty and nothing but bad snapshots was touched. If this program cannot read an intact
     *               snapshot, `info.detail` and the error's what() name the file and the reason.
     */
    template <class T, class Codec = portable_codec>
        requires snapshot_codec<Codec, T> && std::default_initializable<T>
    [[nodiscard]] loaded_snapshot<T> load_newest(error_code& ec, Codec const& codec = {})
    {
        loaded_snapshot<T> result;
        detail::value_loader<T, Codec> loader(codec, result.value);
        result.info = engine_->load_newest(loader, result.report, ec);
        return result;
    }

    /// The same; throws boost::system::system_error, except that without any snapshot the value is empty.
    template <class T, class Codec = portable_codec>
        requires snapshot_codec<Codec, T> && std::default_initializable<T>
    [[nodiscard]] loaded_snapshot<T> load_newest(Codec const& codec = {})
    {
        error_code ec;
        auto result = load_newest<T>(ec, codec);
        if (ec && ec != errc::no_snapshot)
            throw boost::system::system_error(ec, "snapshot_store::load_newest");
        return result;
    }

    /** Loads the newest good snapshot off the loop. The type's `serialize` runs there too.
     *
     *  @par Completion signature        void(error_code, loaded_snapshot<T>)
     *  @par Errors                      as load_newest
     *  @par Per-operation cancellation  terminal, partial, total: the result is discarded; what was found bad may
     *                                   be put aside all the same.
     *  @par Executor                    the handler's associated executor, else get_executor(); never inline.
     */
    template <class T, asio::completion_token_for<void(error_code, loaded_snapshot<T>)> Token =
                           asio::deferred_t>
        requires snapshot_codec<portable_codec, T> && std::default_initializable<T>
    [[nodiscard]] auto async_load_newest(Token&& token = {})
    {
        return async_load_newest<T>(portable_codec{}, std::forward<Token>(token));
    }

    /// The same with another codec.
    template <
        class T, snapshot_codec<T> Codec,
        asio::completion_token_for<void(error_code, loaded_snapshot<T>)> Token = asio::deferred_t>
        requires std::default_initializable<T>
    [[nodiscard]] auto async_load_newest(Codec codec, Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code, loaded_snapshot<T>)>(
            initiation<start_load>(engine_, {}), token,
            std::make_shared<detail::value_loader<T, Codec>>(std::move(codec)),
            std::optional<asio::any_io_executor>());
    }

    /// The ids of the snapshots that are there, oldest first; none is verified. Blocking, as load_newest.
    [[nodiscard]] std::vector<std::uint64_t> ids(error_code& ec)
    {
        return engine_->ids(ec);
    }

    /// Reads and verifies one snapshot and changes nothing: for tools and scrubbing. Blocking, as load_newest.
    [[nodiscard]] detail::snapshot_content read(std::uint64_t id, error_code& ec)
    {
        return engine_->read(id, ec);
    }

    /// Puts a snapshot aside by hand, so that loads pass it over. Blocking, as load_newest.
    void put_aside(std::uint64_t id, error_code& ec)
    {
        engine_->put_aside(id, ec);
    }

    /// What this object's saves wrote and shared. Blocking, as load_newest.
    [[nodiscard]] snapshot_counters counters() const
    {
        return engine_->counters();
    }

private:
    template <class Start>
    using initiation = detail::initiation<std::shared_ptr<engine>, Start>;

    struct start_save {
        template <class Handler, class Value, class Codec>
        void operator()(Handler&& handler, std::shared_ptr<engine> const& store,
                        Value&& value, std::uint64_t position,
                        Codec&& codec) const
        {
            auto const& v = static_cast<std::unwrap_reference_t<std::decay_t<Value>> const&>(value);
            auto const trial = detail::usual_trial<std::remove_cvref_t<decltype(v)>>(codec);
            auto const save = [position, id = codec.id(), version = codec.version(),
                               owner = &detail::class_of_value<std::remove_cvref_t<decltype(v)>,
                                                               std::remove_cvref_t<Codec>>,
                               trial](
                                  engine& e, detail::snapshot_value const& what, auto&& who) {
                auto const op = e.save(what, trial);
                op->owner = owner();
                op->waiting.push(std::forward<decltype(who)>(who));
                op->start(position, id, version);
            };
            detail::value_to_save const borrowed(v, codec);
            detail::call_scope const scope(*store);
            if (scope.is_queued())
                detail::queue_wait<detail::arriving<snapshot_info>>(
                    scope, store, std::forward<Handler>(handler),
                    [save, encoded = detail::encoded_value(borrowed, *store, trial)](engine& e, auto who) {
                        save(e, encoded, std::move(who));
                    });
            else if (scope)
                save(*store, borrowed, std::forward<Handler>(handler));
        }
    };

    struct start_slices {
        template <class Handler, class Generator>
        void operator()(Handler&& handler, std::shared_ptr<engine> const& store,
                        std::vector<Generator> parts, std::uint64_t position,
                        slice_options options,
                        std::optional<asio::any_io_executor> elsewhere) const
        {
            std::vector<std::unique_ptr<detail::slice_source>> sources;
            for (auto& g : parts)
                sources.push_back(std::make_unique<detail::generated_slices<Generator>>(std::move(g)));
            detail::start_wait<detail::arriving<snapshot_info>>(
                store, std::forward<Handler>(handler),
                [sources = std::move(sources), position, options,
                 elsewhere = std::move(elsewhere)](engine& e, auto&& who) mutable {
                    auto const op = e.save(std::move(sources), options, std::move(elsewhere));
                    op->waiting.push(std::forward<decltype(who)>(who));
                    op->start(position, slices_codec::id(), slices_codec::version());
                });
        }
    };

    struct start_load {
        template <class Handler, class Loader>
        void operator()(Handler&& handler, std::shared_ptr<engine> const& store,
                        std::shared_ptr<Loader> loader,
                        std::optional<asio::any_io_executor> elsewhere) const
        {
            detail::start_wait<detail::arriving<snapshot_info, snapshot_report>>(
                store, detail::with_loaded_value(std::forward<Handler>(handler), loader),
                [loader, elsewhere = std::move(elsewhere)](engine& e, auto&& who) mutable {
                    auto const op = e.load(std::move(loader), std::move(elsewhere));
                    op->waiting.push(std::forward<decltype(who)>(who));
                    op->start();
                });
        }
    };

    detail::owned_engine<engine> engine_;
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/snapshot/detail/store/make_snapshot_engine.hpp>
#include <perdure/world/detail/make_system_world.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
