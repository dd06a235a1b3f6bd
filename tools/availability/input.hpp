// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_INPUT_HPP
#define PERDURE_TOOLS_AVAILABILITY_INPUT_HPP

#include <algorithm>
#include <cstddef>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <stdexcept>
#include <string>
#include <system_error>
#include <utility>

namespace tool {

/// The bytes of a file, a pipe or a string. Readers may go through them several times, and always
/// see the same length, even if a monitor appends to the file.
class input {
public:
    static constexpr std::size_t piece_bytes = std::size_t{64} << 10;

    input(std::string bytes = {}) : size_(bytes.size()), kept_(std::move(bytes)) {}
    input(char const* bytes) : input(std::string(bytes)) {}

    /// @param path  "-" is standard input  @throws std::runtime_error
    static input open(std::string const& path, std::string encoding = {})
    {
        input in;
        in.path_ = path;
        in.encoding = std::move(encoding);
        std::error_code no_size;
        auto const size = path == "-" ? 0 : std::filesystem::file_size(path, no_size);
        in.size_ = no_size ? 0 : static_cast<std::size_t>(size);
        in.require_at_most(bytes_max, "any file");
        (in.size_ != 0 ? in.file_ : in.pipe_) =
            in.owned(path == "-" ? stdin : std::fopen(path.c_str(), "rb"), "read");
        return in;
    }

    /// Returns `piece_bytes` bytes, or fewer at the end. @throws std::runtime_error
    [[nodiscard]] std::string piece(std::size_t number) const
    {
        auto const offset = number * piece_bytes;
        while (pipe_ && size_ <= offset)
            keep_next_piece();
        if (offset < kept_.size() || offset >= size_)
            return kept_.substr(std::min(offset, kept_.size()), piece_bytes);
        std::string bytes(std::min(piece_bytes, size_ - offset), 0);
        require(std::fseek(file_.get(), static_cast<long>(offset - kept_.size()), SEEK_SET) == 0 &&
                    std::fread(bytes.data(), 1, bytes.size(), file_.get()) == bytes.size(),
                "read");
        return bytes;
    }

    /// Of a pipe, this checks only the pieces so far.
    void require_at_most(std::size_t most, std::string const& kind) const
    {
        if (size_ > most)
            throw std::runtime_error("'" + path_ + "' is too large: of " + kind + " " +
                                     std::to_string(most >> 20) + " MiB are read at most");
    }

    std::string encoding; ///< as the user has named it

private:
    static constexpr std::size_t bytes_max = std::size_t{2} << 30, kept_max = std::size_t{4} << 20;

    void require(bool works, std::string const& verb) const
    {
        if (!works)
            throw std::runtime_error("cannot " + verb + " '" + path_ + "'");
    }
    [[nodiscard]] std::shared_ptr<std::FILE> owned(std::FILE* file, char const* verb) const
    {
        require(file != nullptr, verb);
        return {file, [](std::FILE* f) { return f == stdin ? 0 : std::fclose(f); }};
    }

    /// A pipe gives each byte only once, so a long one goes to a temporary file.
    void keep_next_piece() const
    {
        constexpr char const* verb = "write a temporary file for";
        std::string bytes(piece_bytes, 0);
        bytes.resize(std::fread(bytes.data(), 1, piece_bytes, pipe_.get()));
        require(std::ferror(pipe_.get()) == 0, "read");
        if (size_ < kept_max) {
            kept_ += bytes;
        } else {
            file_ = file_ ? file_ : owned(std::tmpfile(), verb);
            require(std::fseek(file_.get(), 0, SEEK_END) == 0 &&
                        std::fwrite(bytes.data(), 1, bytes.size(), file_.get()) == bytes.size(),
                    verb);
        }
        size_ += bytes.size();
        require_at_most(bytes_max, "any file");
        if (bytes.size() != piece_bytes)
            pipe_.reset();
    }

    std::string path_;
    mutable std::size_t size_;
    mutable std::string kept_;                       ///< the first bytes
    mutable std::shared_ptr<std::FILE> file_, pipe_; ///< the next bytes, and those not yet read
};

} // namespace tool

#endif
