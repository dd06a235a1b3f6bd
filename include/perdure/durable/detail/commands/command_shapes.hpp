// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_COMMAND_SHAPES_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_COMMAND_SHAPES_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/snapshot/detail/archive/shape_watch.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The shapes of a few logged commands, and the file `shapes` that keeps them: docs/formats/shapes.md.
 * A record has no room for them.
 *
 * Each sample names its record by position and checksum. So a file that is outdated or lost never
 * refuses a command, and needs no sync.
 *
 * Invariant: every watch that begin() gives out is followed by end(), so a sample has only the
 * shapes of its own record.
 */
class command_shapes {
public:
    static constexpr char const* name = "shapes";
    using change = std::pair<position, std::string>; ///< See shape_change::text.

    /// A damaged file has no samples.
    /// @param accepts  see snapshot_options::accepts_changed_types
    void load(std::span<std::byte const> file, bool accepts)
    {
        accepts_ = accepts;
        samples_.clear();
        auto const body = file.first(file.size() - std::min<std::size_t>(file.size(), 4));
        byte_reader in(body);
        if (in.u64() != magic || byte_reader(file.subspan(body.size())).u32() != crc32c(body))
            return;
        while (in.remaining() != 0) {
            auto& s = samples_[in.u64()];
            s.checksum = in.u32();
            auto const shapes = in.sized_bytes(shape_watch::record_bytes_max);
            s.shapes.assign(shapes.begin(), shapes.end());
        }
        if (!in.ok())
            samples_.clear();
        last_loaded_ = samples_.empty() ? 0 : samples_.rbegin()->first;
    }

    /// Samples the next commands of each class.
    void record() { recorder_ = std::make_unique<shape_watch>(); }
    /// A replay will begin after a new snapshot, so it will not meet the earlier samples.
    void record_again()
    {
        if (recorder_)
            record();
    }

    /// The watch for decoding a new command; null if there is none.
    shape_watch* begin() const noexcept { return recorder_.get(); }
    /// The same for a record of the log.
    /// @param is_own  this process has encoded it. Any other record may be misread here, so it is no sample.
    shape_watch* begin(position at, std::span<std::byte const> record, bool is_own)
    {
        if (at <= last_loaded_ && find_sample(at, record))
            return checker_.get();
        return is_own ? begin() : nullptr;
    }
    /// Returns why the record must be refused, until the next call; null if it is good.
    /// @param at  0 if the command is not in the log
    char const* end(position at, std::span<std::byte const> record)
    {
        if (recorder_ && recorder_->has_record())
            add_sample(at, record);
        return checker_ ? judge(at) : nullptr;
    }

    /// The next change that is no reason to refuse, once; null if there is none.
    change const* next_change() noexcept
    {
        return reported_ == changes_.size() ? nullptr : &changes_[reported_++];
    }

    bool is_unsaved() const noexcept { return is_unsaved_; }
    std::vector<std::byte> take_file()
    {
        is_unsaved_ = false;
        std::vector<std::byte> file;
        byte_writer out(file);
        out.u64(magic);
        for (auto const& [at, s] : samples_) {
            out.u64(at);
            out.u32(s.checksum);
            out.sized_bytes(s.shapes);
        }
        out.u32(crc32c(file));
        return file;
    }

private:
    static constexpr std::uint64_t magic = 0x5345525544524550; // "PERDURES"
    static constexpr std::size_t samples_max = 256; ///< The file then stays below a mebibyte.

    struct sample {
        std::uint32_t checksum = 0;
        std::vector<std::byte> shapes{};
    };

    bool find_sample(position at, std::span<std::byte const> record)
    {
        if (auto const s = samples_.find(at);
            s != samples_.end() && s->second.checksum == crc32c(record))
            checker_ = std::make_unique<shape_watch>(s->second.shapes);
        return checker_ != nullptr;
    }

    [[gnu::cold]] char const* judge(position at)
    {
        std::vector<std::string> changes;
        reason_ = judge_changes(*std::exchange(checker_, nullptr), accepts_, changes);
        for (auto& text : changes)
            if (std::ranges::find(changes_, text, &change::second) == changes_.end())
                changes_.emplace_back(at, std::move(text));
        return reason_.empty() ? nullptr : reason_.insert(0, "would be misread: ").c_str();
    }

    [[gnu::cold]] void add_sample(position at, std::span<std::byte const> record)
    {
        sample s{crc32c(record), recorder_->take_record()};
        if (at == 0)
            return;
        samples_[at] = std::move(s);
        is_unsaved_ = true;
        // The farthest go first. Later ones exist if the directory has got an earlier history.
        while (samples_.size() > samples_max)
            samples_.erase(at - samples_.begin()->first >= samples_.rbegin()->first - at
                               ? samples_.begin()->first
                               : samples_.rbegin()->first);
    }

    std::map<position, sample> samples_;
    position last_loaded_ = 0;
    std::unique_ptr<shape_watch> recorder_, checker_;
    bool accepts_ = false, is_unsaved_ = false;
    std::string reason_;
    std::vector<change> changes_;
    std::size_t reported_ = 0;
};

} // namespace perdure::detail

#endif
