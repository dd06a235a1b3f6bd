// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_PROGRAM_IMAGE_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_PROGRAM_IMAGE_HPP

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <dlfcn.h>
#include <elf.h>
#include <link.h>
#include <span>
#include <string_view>
#include <unistd.h>
#include <vector>

namespace perdure::simulation::detail::kernel {

/** The global variables of the executable and its libraries, as they were before any initialiser ran.
 *
 *  A process begins with a copy of them and runs the initialisers again, as after exec(). A copy of
 *  initialised variables would not do, because processes would share the heap memory they point to.
 *
 *  The C library is the exception. All processes share its heap, so they share its variables too,
 *  except for the standard streams, the list of open FILEs and the results of getopt().
 */
class program_image {
public:
    using variables = std::vector<std::byte>;

    /// Must run before the first initialiser of any library.
    program_image()
    {
        ::dl_iterate_phdr(
            [](dl_phdr_info* info, std::size_t, void* self) {
                static_cast<program_image*>(self)->add(*info);
                return 0;
            },
            this);
        if (!is_dynamic())
            return;
        for (auto const& m : modules_)
            leave_out_links(m);
        leave_out_copies(modules_.front());
        open_files_ = static_cast<void**>(::dlsym(RTLD_NEXT, "_IO_list_all"));
        for (void* const pointer : {static_cast<void*>(open_files_), static_cast<void*>(&stdin),
                                    static_cast<void*>(&stdout), static_cast<void*>(&stderr),
                                    static_cast<void*>(&optarg)})
            ranges_.emplace_back(static_cast<std::byte*>(pointer), sizeof(void*));
        ranges_.emplace_back(reinterpret_cast<std::byte*>(&optind), sizeof optind);
        std::vector<bool> visited(modules_.size());
        for (auto i = modules_.size(); i-- != 0;)
            list_initialisers(i, visited);
        for (auto const r : ranges_)
            pristine_.insert(pristine_.end(), r.begin(), r.end());
    }

    /// False if the executable contains the C library.
    bool is_dynamic() const noexcept { return !shared_.empty(); }
    variables const& pristine() const noexcept { return pristine_; }
    /// Whether each process has its own copy of this address.
    bool contains(void const* address) const noexcept { return lies_in(ranges_, address); }
    /// Whether the address belongs to the C library, the loader or the allocator.
    bool is_shared(void const* address) const noexcept { return lies_in(shared_, address); }

    /// Whether the address belongs to a library that dlopen() loaded later.
    bool is_loaded_later(void const* address) const noexcept
    {
        return address && !lies_in(own_, address) && !is_shared(address);
    }
    /// The running process's open FILEs, as a list.
    std::FILE* open_files() const noexcept { return static_cast<std::FILE*>(*open_files_); }

    /// Moves the present variables to `to`, and replaces them by `from`.
    void exchange(variables& to, variables const& from) const noexcept
    {
        std::size_t at = 0;
        for (auto const r : ranges_) {
            std::memcpy(to.data() + at, r.data(), r.size());
            std::memcpy(r.data(), from.data() + at, r.size());
            at += r.size();
        }
    }

    /// Runs the initialisers, as the loader does before main(). The variables must be a copy of
    /// pristine().
    void initialise(int argc, char** argv) const
    {
        *open_files_ = nullptr;
        stdin = ::fdopen(0, "r");
        stdout = ::fdopen(1, "w");
        stderr = ::fdopen(2, "w");
        std::setvbuf(stdout, nullptr, _IOLBF, 0);
        std::setvbuf(stderr, nullptr, _IONBF, 0);
        optind = 0; // resets the state that getopt() kept for another process
        for (auto const f : initialisers_)
            f(argc, argv, environ);
    }

private:
    using range = std::span<std::byte>;
    using initialiser = void (*)(int, char**, char**);

    struct loaded_file {
        std::uintptr_t base;
        Elf64_Dyn const* dynamic;

        std::size_t value(Elf64_Sxword tag) const
        {
            for (auto const* d = dynamic; d && d->d_tag != DT_NULL; ++d)
                if (d->d_tag == tag)
                    return d->d_un.d_val;
            return 0;
        }
        /// The loader has added `base` to some of these addresses, and not to others.
        template <class T>
        T* address(Elf64_Sxword tag) const
        {
            auto const a = value(tag);
            return std::bit_cast<T*>(a == 0 || a >= base ? a : base + a);
        }
        std::string_view text(std::size_t offset) const
        {
            return address<char>(DT_STRTAB) + offset;
        }
    };

    static bool lies_in(std::vector<range> const& all, void const* address) noexcept
    {
        auto const* const a = static_cast<std::byte const*>(address);
        return std::any_of(all.begin(), all.end(),
                           [a](range r) { return r.data() <= a && a < r.data() + r.size(); });
    }

    void add(dl_phdr_info const& info)
    {
        loaded_file m{info.dlpi_addr, nullptr};
        std::vector<range> all, writable;
        range constant;
        for (auto const& h : std::span(info.dlpi_phdr, info.dlpi_phnum)) {
            range const r(std::bit_cast<std::byte*>(m.base + h.p_vaddr), h.p_memsz);
            if (h.p_type == PT_DYNAMIC)
                m.dynamic = reinterpret_cast<Elf64_Dyn const*>(r.data());
            if (h.p_type == PT_GNU_RELRO)
                constant = r;
            if (h.p_type == PT_LOAD)
                all.push_back(r);
            if (h.p_type == PT_LOAD && (h.p_flags & PF_W) != 0)
                writable.push_back(r);
        }
        std::string_view name = info.dlpi_name;
        name.remove_prefix(name.rfind('/') + 1);
        if (name.starts_with("linux-vdso"))
            return;
        if (name.starts_with("libc.so") || name.starts_with("ld-linux") ||
            lies_in(all, ::dlsym(RTLD_NEXT, "malloc"))) {
            shared_.insert(shared_.end(), all.begin(), all.end());
            return;
        }
        modules_.push_back(m);
        own_.insert(own_.end(), all.begin(), all.end());
        ranges_.insert(ranges_.end(), writable.begin(), writable.end());
        leave_out(constant);
    }
    void leave_out(range hole)
    {
        std::vector<range> rest;
        for (auto const r : ranges_) {
            auto *const begin = r.data(), *const end = begin + r.size();
            for (auto const part : {range(begin, std::clamp(hole.data(), begin, end)),
                                    range(std::clamp(hole.data() + hole.size(), begin, end), end)})
                if (!part.empty())
                    rest.push_back(part);
        }
        ranges_ = std::move(rest);
    }
    // The addresses of functions in other libraries are the same for all processes.
    void leave_out_links(loaded_file const& m)
    {
        auto const links = 3 + m.value(DT_PLTRELSZ) / sizeof(Elf64_Rela);
        if (auto* const table = m.address<std::byte>(DT_PLTGOT))
            leave_out({table, links * sizeof(void*)});
    }
    // The linker has moved some of the C library's variables into the executable.
    void leave_out_copies(loaded_file const& m)
    {
        for (auto const& r : std::span(m.address<Elf64_Rela const>(DT_RELA),
                                       m.value(DT_RELASZ) / sizeof(Elf64_Rela))) {
            if (ELF64_R_TYPE(r.r_info) != R_X86_64_COPY)
                continue;
            auto const& symbol = m.address<Elf64_Sym const>(DT_SYMTAB)[ELF64_R_SYM(r.r_info)];
            if (is_shared(::dlsym(RTLD_NEXT, m.text(symbol.st_name).data())))
                leave_out({std::bit_cast<std::byte*>(m.base + r.r_offset), symbol.st_size});
        }
    }
    // A library comes after those that it needs.
    void list_initialisers(std::size_t index, std::vector<bool>& visited)
    {
        auto const& m = modules_[index];
        if (visited[index] || !m.dynamic)
            return;
        visited[index] = true;
        for (auto const* d = m.dynamic; d->d_tag != DT_NULL; ++d)
            for (std::size_t i = 1; d->d_tag == DT_NEEDED && i != modules_.size(); ++i)
                if (modules_[i].text(modules_[i].value(DT_SONAME)) == m.text(d->d_un.d_val))
                    list_initialisers(i, visited);
        if (auto* const first = m.address<void>(DT_INIT))
            initialisers_.push_back(reinterpret_cast<initialiser>(first));
        for (auto const f : std::span(m.address<initialiser const>(DT_INIT_ARRAY),
                                      m.value(DT_INIT_ARRAYSZ) / sizeof(initialiser)))
            initialisers_.push_back(f);
    }

    std::vector<loaded_file> modules_; // the executable is first
    std::vector<range> ranges_;        // the variables
    std::vector<range> own_, shared_;  // whole libraries
    std::vector<initialiser> initialisers_;
    void** open_files_ = nullptr;
    variables pristine_;
};

} // namespace perdure::simulation::detail::kernel

#endif
