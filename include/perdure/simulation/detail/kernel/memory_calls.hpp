// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_MEMORY_CALLS_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_MEMORY_CALLS_HPP

#include <perdure/simulation/detail/kernel/call_table.hpp>
#include <perdure/simulation/detail/kernel/open_files.hpp>

#include <bit>
#include <cstddef>
#include <cstdint>
#include <span>
#include <sys/mman.h>
#include <sys/syscall.h>

namespace perdure::simulation::detail::kernel {

/// Linux manages the memory. The allocator calls these while it is locked, so they take no memory
/// unless they map a file.
namespace memory_calls {

inline long mmap(process& p, void* at, std::size_t size, int protection, int flags, int number,
                 off_t offset)
{
    auto const real = [&](int real_protection, int real_flags, int real_number, off_t real_offset) {
        return real_result(std::bit_cast<long>(
            ::mmap(at, size, real_protection, real_flags, real_number, real_offset)));
    };
    if (auto* const mapped = p.find_state<mapped_files>(); mapped && (flags & MAP_FIXED) != 0)
        mapped->forget({static_cast<std::byte*>(at), size});
    if ((flags & MAP_ANONYMOUS) != 0)
        return real(protection, flags, -1, 0);
    if (auto const* const system = dynamic_cast<system_file*>(find_descriptor(p, number)))
        return real(protection, flags, system->number, offset);
    auto const file = get<open_file>(p, number, ENODEV);
    auto const is_shared = (flags & MAP_SHARED) != 0;
    if (is_shared && (protection & PROT_WRITE) != 0)
        p.refuse("mmap to write to a file");
    if (offset < 0 || offset % static_cast<off_t>(page_size) != 0)
        return -EINVAL;
    auto const result =
        real(PROT_READ | PROT_WRITE,
             MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | (flags & MAP_FIXED), -1, 0);
    if (result < 0)
        return result;
    std::span const memory(std::bit_cast<std::byte*>(result), size);
    p.machine().disk.read(file->id, static_cast<std::uint64_t>(offset), memory);
    ::mprotect(memory.data(), size, protection);
    auto& mapped = p.state<mapped_files>();
    mapped.forget(memory);
    std::erase_if(mapped.all, [](auto const& m) { return m.memory.empty(); });
    mapped.all.push_back({memory, file->id, static_cast<std::uint64_t>(offset), is_shared,
                          (protection & PROT_WRITE) != 0});
    return result;
}
inline long munmap(process& p, std::byte* at, std::size_t size)
{
    if (auto* const mapped = p.find_state<mapped_files>())
        mapped->forget({at, (size + page_size - 1) / page_size * page_size});
    return real_result(::munmap(at, size));
}

inline mapped_files::mapping* file_at(process& p, std::byte* at, std::size_t size)
{
    auto* const mapped = p.find_state<mapped_files>();
    return mapped ? mapped->find({at, size}) : nullptr;
}
inline long mprotect(process& p, std::byte* at, std::size_t size, int protection)
{
    auto* const file = file_at(p, at, size);
    if (file && file->is_shared && (protection & PROT_WRITE) != 0)
        p.refuse("mprotect to write to a file");
    if (file && (protection & PROT_WRITE) != 0)
        file->may_differ = true;
    return real_result(::mprotect(at, size, protection));
}
/// A file's pages are a copy in anonymous memory, which Linux would replace by zeros.
inline long madvise(process& p, std::byte* at, std::size_t size, int advice)
{
    constexpr int dont_need_locked = 24; // Older C libraries lack its name.
    auto const* const file = file_at(p, at, size);
    if (file && (advice == MADV_FREE || advice == MADV_REMOVE))
        return -EINVAL;
    if (!file || (advice != MADV_DONTNEED && advice != dont_need_locked))
        return real_result(::madvise(at, size, advice));
    auto const pages = (file->memory.size() + page_size - 1) / page_size * page_size;
    if (file->may_differ || at < file->memory.data() || at + size > file->memory.data() + pages)
        p.refuse("madvise with MADV_DONTNEED for pages that are writable, or not all of one file");
    return 0;
}
inline long msync(process& p, std::byte* at, std::size_t size, int flags)
{
    auto const* const file = file_at(p, at, size);
    if (file && file->is_shared && (flags & MS_SYNC) != 0)
        p.refuse("msync to sync a file");
    return real_result(::msync(at, size, flags));
}
inline long mremap(process& p, std::byte* at, std::size_t size, std::size_t new_size, int flags,
                   void* to)
{
    if (file_at(p, at, size))
        p.refuse("mremap for a file");
    return real_result(std::bit_cast<long>(::mremap(at, size, new_size, flags, to)));
}

inline void add_to(call_table& calls)
{
    calls.add(SYS_mmap, mmap);
    calls.add(SYS_munmap, munmap);
    calls.add(SYS_mprotect, mprotect);
    calls.add(SYS_mremap, mremap);
    calls.add(SYS_madvise, madvise);
    calls.add(SYS_msync, msync);
}

} // namespace memory_calls

} // namespace perdure::simulation::detail::kernel

#endif
