// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_OBJECT_CLIENT_HPP
#define PERDURE_SNAPSHOT_OBJECT_CLIENT_HPP

#include <perdure/error.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace perdure {

/// The key prefix, part size and access mode of snapshots in an object store.
struct object_backend_options {
    std::string prefix{}; ///< Before every key, for example "orders/".
    /// An object is stored in parts of this size, at least 1. With S3 they are the pieces of one object, and hold 16 MiB at least.
    /// Too high: a save takes more memory, and each request takes longer.
    /// Too low: a large object needs many requests.
    std::size_t part_bytes = 4u << 20;
    /** Takes the storage from an owner that may still be alive; that one's next commit is refused.
     *
     *  Nothing else frees it when its owner crashed. Only the backup of a durable state needs no
     *  such help, because its lock expires. With this option, a copy of its directory replaces it.
     */
    bool take_over = false;
    /// Only reads, even if the storage has an owner that may be alive. Changes fail with
    /// errc::locked.
    bool read_only = false;
};

/// The result of a conditional put.
struct put_outcome {
    bool stored = false; ///< False: the condition did not hold, and nothing was changed.
    std::string tag{};   ///< The stored object's tag; empty if the store does not return one.
};

/** A client of a store of whole objects, such as S3: no append, no rename, no list; only conditional writes.
 *
 *  | expression                           | meaning                                                        |
 *  |--------------------------------------|----------------------------------------------------------------|
 *  | `c.get(key, tag, ec)`                | the object's bytes, and its tag; `no_such_file_or_directory`     |
 *  | `c.get_range(key, offset, out, ec)`  | reads a part; the number of bytes, short only at the end         |
 *  | `c.put_new(key, bytes, ec)`          | stores it only if there is none: a put_outcome                  |
 *  | `c.put_if(key, tag, bytes, ec)`      | stores it only if it has that tag: a put_outcome                |
 *  | `c.remove(key, ec)`                  | no error if there is none                                       |
 *
 *  After any other error a put may have happened or not.
 */
template <class C>
concept object_client =
    std::movable<C> &&
    requires(C& c, std::string const& key, std::string& tag, std::span<std::byte> out,
             std::span<std::byte const> bytes, std::uint64_t offset, error_code& ec) {
        {
            c.get(key, tag, ec)
        } -> std::same_as<std::vector<std::byte>>;
        {
            c.get_range(key, offset, out, ec)
        } -> std::same_as<std::size_t>;
        {
            c.put_new(key, bytes, ec)
        } -> std::same_as<put_outcome>;
        {
            c.put_if(key, tag, bytes, ec)
        } -> std::same_as<put_outcome>;
        {
            c.remove(key, ec)
        } -> std::same_as<void>;
    };

/** An object_client that also takes an object in pieces, such as S3's multipart uploads. Then a snapshot is one object, whatever
 *  its size.
 *
 *  | expression                    | meaning                                                                        |
 *  |-------------------------------|--------------------------------------------------------------------------------|
 *  | `C::piece_bytes_min`          | the minimum size of each piece but the last                                     |
 *  | `C::pieces_max`               | the most pieces in one object                                                   |
 *  | `c.begin_pieces(key, ec)`     | begins an object: a `typename C::pieces`; it is not visible yet                   |
 *  | `c.put_piece(p, bytes, ec)`   | adds the next one                                                               |
 *  | `c.publish_pieces(p, ec)`     | makes them an object only if there is none: a put_outcome. After an error it may have happened or not |
 *  | `c.drop_pieces(key, ec)`      | forgets all that are not published under this key                                |
 *
 *  A client may also provide `C::digest(bytes)` and `c.put_piece(p, bytes, digest, ec)`. Another
 *  thread then computes each piece's digest while the previous piece is being sent.
 */
template <class C>
concept pieces_client = object_client<C> && std::movable<typename C::pieces> &&
                        std::default_initializable<typename C::pieces> &&
                        requires(C& c, std::string const& key, typename C::pieces& p,
                                 std::span<std::byte const> bytes, error_code& ec) {
                            {
                                C::piece_bytes_min
                            } -> std::convertible_to<std::size_t>;
                            {
                                C::pieces_max
                            } -> std::convertible_to<std::size_t>;
                            {
                                c.begin_pieces(key, ec)
                            } -> std::same_as<typename C::pieces>;
                            {
                                c.put_piece(p, bytes, ec)
                            } -> std::same_as<void>;
                            {
                                c.publish_pieces(p, ec)
                            } -> std::same_as<put_outcome>;
                            {
                                c.drop_pieces(key, ec)
                            } -> std::same_as<void>;
                        };

} // namespace perdure

#endif
