// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_LOCAL_OBJECTS_HPP
#define PERDURE_TESTS_SUPPORT_LOCAL_OBJECTS_HPP

#include <perdure/snapshot/object_client.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace test {

using perdure::error_code;
using perdure::put_outcome;

// A store of objects in this process whose n-th call and some after it fail, before or after they took effect.
struct object_store {
    struct object {
        std::vector<std::byte> bytes;
        std::uint64_t version = 0;
    };
    std::map<std::string, object> objects;
    std::uint64_t version = 0, calls = 0, fail_at = 0, fail_count = 1;
    bool after_effect = false;
    bool refuses_removals = false;
    std::function<void(std::string const& key)> before_read{}; // Of a range.
    std::vector<std::string> removed{};                        // The key of each removal.
    bool ignores_conditions = false;
    bool replaces_missing = false; // As MinIO before September 2025, despite If-Match.
    bool refuses_new = false;      // For lack of rights.
    bool quotes_tags = false;      // As Ceph: only in its answers.
    bool is_self_contained = true; // Its clients may outlive their backup.
    std::function<void()> after_call{};
    bool hides_missing = false; // As S3, for a client that may not list.

    // A client repeats a request that gets no answer, and the first one may still arrive.
    void repeat_removals()
    {
        for (auto const& key : removed)
            objects.erase(key);
    }
};

class local_client {
public:
    explicit local_client(std::shared_ptr<object_store> s) : store_(std::move(s)) {}

    std::vector<std::byte> get(std::string const& key, std::string& tag, error_code& ec)
    {
        std::vector<std::byte> bytes;
        run(ec, [&] {
            auto const at = store_->objects.find(key);
            if (at == store_->objects.end()) {
                ec = make_error_code(store_->hides_missing
                                         ? boost::system::errc::permission_denied
                                         : boost::system::errc::no_such_file_or_directory);
                return;
            }
            tag = tag_of(at->second.version);
            bytes = at->second.bytes;
        });
        return ec ? std::vector<std::byte>() : bytes;
    }
    std::size_t get_range(std::string const& key, std::uint64_t offset, std::span<std::byte> out,
                          error_code& ec)
    {
        if (store_->before_read)
            store_->before_read(key);
        std::string ignored;
        auto const bytes = get(key, ignored, ec);
        if (ec || offset >= bytes.size())
            return 0;
        auto const n = std::min(out.size(), bytes.size() - static_cast<std::size_t>(offset));
        std::copy_n(bytes.begin() + static_cast<std::ptrdiff_t>(offset), n, out.begin());
        return n;
    }
    put_outcome put_new(std::string const& key, std::span<std::byte const> bytes, error_code& ec)
    {
        put_outcome result;
        run(ec, [&] {
            if (store_->refuses_new)
                ec = make_error_code(boost::system::errc::permission_denied);
            else if (store_->ignores_conditions || !store_->objects.contains(key))
                result = put(key, bytes);
        });
        return ec ? put_outcome() : result;
    }
    put_outcome put_if(std::string const& key, std::string const& tag,
                       std::span<std::byte const> bytes, error_code& ec)
    {
        put_outcome result;
        run(ec, [&] {
            auto const at = store_->objects.find(key);
            if (store_->ignores_conditions ||
                (at == store_->objects.end() ? store_->replaces_missing
                                             : std::to_string(at->second.version) == tag))
                result = put(key, bytes);
        });
        return ec ? put_outcome() : result;
    }
    void remove(std::string const& key, error_code& ec)
    {
        if (store_->refuses_removals)
            ec = make_error_code(boost::system::errc::permission_denied);
        else
            run(ec, [&] { store_->objects.erase(store_->removed.emplace_back(key)); });
    }

private:
    friend bool is_self_contained(local_client const& c, std::type_identity<local_client>)
    {
        return c.store_->is_self_contained;
    }
    std::string tag_of(std::uint64_t version) const
    {
        std::string const quote = store_->quotes_tags ? "\"" : "";
        return quote + std::to_string(version) + quote;
    }
    put_outcome put(std::string const& key, std::span<std::byte const> bytes)
    {
        store_->objects[key] = {{bytes.begin(), bytes.end()}, ++store_->version};
        return {true, tag_of(store_->version)};
    }
    template <class Call>
    void run(error_code& ec, Call call)
    {
        ec = {};
        auto const call_number = ++store_->calls;
        bool const fails = store_->fail_at != 0 && call_number >= store_->fail_at &&
                           call_number < store_->fail_at + store_->fail_count;
        if (!fails || store_->after_effect)
            call();
        if (store_->after_call)
            store_->after_call();
        if (fails)
            ec = make_error_code(boost::system::errc::timed_out);
    }
    std::shared_ptr<object_store> store_;
};

} // namespace test

#endif
