// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The contenders without checksums: the floor, a bare loop, cereal, and two libraries of Rust.

#include "snapshot/shapes.hpp"

#include <cereal/archives/binary.hpp>
#include <cereal/types/memory.hpp>
#include <cereal/types/optional.hpp>
#include <cereal/types/string.hpp>
#include <cereal/types/variant.hpp>
#include <cereal/types/vector.hpp>
#include <cstring>
#include <dlfcn.h>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <unistd.h>
#include <utility>

namespace {

template <class T>
concept map = requires { typename T::mapped_type; };
template <class T>
concept sequence = requires(T v) { v.data(); };
template <class T>
concept flat = sequence<T> && std::is_trivially_copyable_v<typename T::value_type>;

} // namespace

// cereal's own functions for maps do not reserve.
namespace cereal {

template <class Archive, class Map>
    requires ::map<Map>
void save(Archive& archive, Map const& all)
{
    archive(std::uint64_t{all.size()});
    for (auto const& [key, value] : all)
        archive(key, value);
}

template <class Archive, class Map>
    requires ::map<Map>
void load(Archive& archive, Map& all)
{
    std::uint64_t count = 0;
    archive(count);
    all.reserve(count);
    for (std::uint64_t key = 0; count != 0; --count) {
        archive(key);
        archive(all[key]);
    }
}

// A `serialize` with a version would make cereal look up the class for each object.
template <class Archive, class T>
    requires requires(T& v, Archive& archive) { v.serialize(archive, 0U); }
void serialize(Archive& archive, T& value)
{
    value.serialize(archive, 0U);
}
template <class Archive, bool IsShared>
struct specialize<Archive, shape::basic_point<IsShared>, specialization::non_member_serialize> {};
template <class Archive>
struct specialize<Archive, shape::user, specialization::non_member_serialize> {};
template <class Archive>
struct specialize<Archive, shape::order, specialization::non_member_serialize> {};

} // namespace cereal

namespace {

class file_contender : public contender {
public:
    file_contender(std::string const& title, std::string const& directory)
        : contender(title), path(directory + '/' + title), directory_(directory)
    {
    }

    void save() final
    {
        auto const next = path + ".new";
        write(next);
        int const file = ::open(next.c_str(), O_RDWR),
                  parent = ::open(directory_.c_str(), O_RDONLY);
        require(::fdatasync(file) == 0 && ::rename(next.c_str(), path.c_str()) == 0 &&
                    ::fsync(parent) == 0,
                "publishing a file");
        ::close(file);
        ::close(parent);
    }

protected:
    virtual void write(std::string const& to) = 0;

    static void write_file(std::string const& to, char const* bytes, std::size_t size)
    {
        int const file = ::open(to.c_str(), O_WRONLY | O_CREAT | O_TRUNC, 0600);
        require(::write(file, bytes, size) == static_cast<ssize_t>(size), "a write");
        ::close(file);
    }
    void read_file(void* to, std::size_t size) const
    {
        int const file = ::open(path.c_str(), O_RDONLY);
        require(::read(file, to, size) == static_cast<ssize_t>(size), "a read");
        ::close(file);
    }

    std::string path;

private:
    std::string directory_;
};

/// One memcpy, one write and one read.
template <class T>
class floor_contender final : public file_contender {
public:
    floor_contender(T const& value, std::string const& directory)
        : file_contender("floor", directory), value_(value)
    {
    }
    double encoding() override { return pause_; }
    void load() override { read_file(std::get<T>(loaded.emplace(T(value_.size()))).data(), size_); }

private:
    void write(std::string const& to) override
    {
        auto const copy = std::make_unique_for_overwrite<char[]>(size_);
        pause_ = thread_time_of([&] { std::memcpy(copy.get(), value_.data(), size_); });
        write_file(to, copy.get(), size_);
    }

    T const& value_;
    std::size_t size_ = value_.size() * sizeof value_[0];
    double pause_ = 0;
};

enum class pass : std::uint8_t { count, save, load };

/// The least that a serializer can do: it knows the size in advance, and checks nothing.
template <pass Pass>
struct bare_archive {
    static constexpr bool loads = Pass == pass::load;
    std::conditional_t<Pass == pass::count, std::size_t, char*> at;

    void copy([[maybe_unused]] void* value, std::size_t size)
    {
        auto const here = at;
        if constexpr (Pass != pass::count)
            if (size != 0)
                loads ? std::memcpy(value, here, size) : std::memcpy(here, value, size);
        at = here + size;
    }
    template <class T>
    T number(T value)
    {
        copy(&value, sizeof value);
        return value;
    }

    template <class T>
    bare_archive& operator&(T& v)
    {
        if constexpr (std::is_arithmetic_v<T>) {
            copy(&v, sizeof v);
        } else if constexpr (std::is_same_v<T, std::string> && loads) {
            auto const size = number(v.size());
            v.assign(std::exchange(at, at + size), size);
        } else if constexpr (sequence<T>) {
            if (auto const size = number(v.size()); loads)
                v.resize(size);
            if constexpr (std::is_arithmetic_v<typename T::value_type>)
                copy(v.data(), v.size() * sizeof v[0]);
            else
                each(v);
        } else if constexpr (map<T> && loads) {
            auto size = number(v.size());
            for (v.reserve(size); size != 0; --size)
                *this& v[number(std::uint64_t{0})];
        } else if constexpr (map<T>) {
            number(v.size());
            for (auto& [key, value] : v)
                number(key), *this& value;
        } else if constexpr (requires { v.has_value(); }) {
            if (number(v.has_value()))
                *this&(loads ? v.emplace() : *v);
        } else if constexpr (requires { v.index(); }) {
            if (auto const index = number(static_cast<std::uint32_t>(v.index()));
                loads && index != 0)
                index == 1 ? void(v.template emplace<1>()) : void(v.template emplace<2>());
            std::visit([this](auto& held) { *this& held; }, v);
        } else {
            v.serialize(*this, 0);
        }
        return *this;
    }
    /// A local copy of the position stays in a register.
    [[gnu::flatten]] void each(auto& elements)
    {
        auto local = *this;
        for (auto& element : elements)
            local& element;
        *this = local;
    }
};

template <class T>
class bare_contender final : public file_contender {
public:
    bare_contender(T const& value, std::string const& directory)
        : file_contender("bare loop", directory), value_(const_cast<T&>(value))
    {
    }
    double encoding() override { return pause_; }
    void load() override
    {
        auto const bytes = std::make_unique_for_overwrite<char[]>(size_);
        read_file(bytes.get(), size_);
        bare_archive<pass::load>{bytes.get()} & std::get<T>(loaded.emplace(T()));
    }

private:
    void write(std::string const& to) override
    {
        auto const bytes = std::make_unique_for_overwrite<char[]>(size_);
        pause_ = thread_time_of([&] { bare_archive<pass::save>{bytes.get()} & value_; });
        write_file(to, bytes.get(), size_);
    }

    T& value_;
    std::size_t size_ = (bare_archive<pass::count>{0} & value_).at;
    double pause_ = 0;
};

template <class T>
class cereal_contender final : public file_contender {
public:
    cereal_contender(T const& value, std::string const& directory)
        : file_contender("cereal", directory), value_(value)
    {
    }

    double encoding() override
    {
        struct memory : std::streambuf {
            memory(char* first, std::size_t size) { setp(first, first + size); }
        };
        auto const size = static_cast<std::size_t>(std::filesystem::file_size(path));
        auto const bytes = std::make_unique_for_overwrite<char[]>(size);
        memory buffer(bytes.get(), size);
        std::ostream out(&buffer);
        return thread_time_of([&] { cereal::BinaryOutputArchive{out}(value_); });
    }
    void load() override
    {
        std::ifstream in;
        in.rdbuf()->pubsetbuf(buffer_.data(), std::ssize(buffer_));
        in.open(path, std::ios::binary);
        cereal::BinaryInputArchive{in}(std::get<T>(loaded.emplace(T())));
    }

private:
    void write(std::string const& to) override
    {
        std::ofstream out;
        out.rdbuf()->pubsetbuf(buffer_.data(), std::ssize(buffer_));
        out.open(to, std::ios::binary);
        cereal::BinaryOutputArchive{out}(value_);
    }

    T const& value_;
    std::vector<char> buffer_ = std::vector<char>(1 << 20);
};

void* rust_library()
{
    static void* const library = [] {
        std::error_code unknown;
        auto path = std::filesystem::read_symlink("/proc/self/exe", unknown);
        return ::dlopen(path.replace_filename("libsnapshot_rust.so").c_str(), RTLD_NOW);
    }();
    return library;
}

template <class Result = void, class... Arguments>
Result call_rust(char const* function, Arguments... arguments)
{
    return reinterpret_cast<Result (*)(Arguments...)>(::dlsym(rust_library(), function))(
        arguments...);
}

class rust_contender final : public file_contender {
public:
    rust_contender(char const* library, void* peer, std::string const& directory)
        : file_contender(library, directory), peer_(peer)
    {
    }
    ~rust_contender() override { call_rust("peer_free", peer_); }
    void load() override { call_rust("peer_load", peer_, path.c_str()); }
    void forget() override { call_rust("peer_forget", peer_); }

private:
    void write(std::string const& to) override { call_rust("peer_save", peer_, to.c_str()); }

    void* peer_;
};

} // namespace

void add_peers(contenders& all, shape::state const& value, std::string const& directory)
{
    std::visit(
        [&]<class T>(T const& v) {
            if constexpr (flat<T>)
                all.push_back(std::make_unique<floor_contender<T>>(v, directory));
            if constexpr (!std::is_same_v<T, shape::pointers>)
                all.push_back(std::make_unique<bare_contender<T>>(v, directory));
            all.push_back(std::make_unique<cereal_contender<T>>(v, directory));
        },
        value);
}

void add_rust(contenders& all, char const* shape, std::uint64_t count, std::string const& directory)
{
    if (rust_library() == nullptr)
        return;
    for (char const* const library : {"bitcode", "rkyv"})
        if (void* const peer = call_rust<void*>("peer_make", library, shape, count))
            all.push_back(std::make_unique<rust_contender>(library, peer, directory));
}
