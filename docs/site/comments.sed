# Doxygen reads the headers through this filter.

# These private base classes have public functions, such as node_for. Doxygen lists those only if the class is outside `detail`.
/^template <[^>]*>$/N
s/public detail::(lookup|host_list|byte_writer_base|state_in_transactions|system_socket)</public unspecified::\1</g
/\nclass (lookup|host_list|byte_writer_base|state_in_transactions|system_socket) .*\{$/,/^\};/{
    s/^template/} namespace unspecified { &/
    s/^\};/& } namespace detail {/
}

# In the headers, a paragraph's text begins on the line of its title. Doxygen would take the whole line for the title.
s/@par (Complexity|Errors) ([^ ])/@par \1  \2/
s/(@par [^ ]+( [^ ]+){0,4})  +/\1 \\ilinebr /

# A comment that names a page of the manual links to it.
s,docs/([a-z_/]+)\.md(#[a-z0-9-]+)?,<a href="../docs/\1.html\2">&</a>,g

# These overloads only explain a wrong call.
/^    \/\/\/ Does not compile:/,/^    \}$/s/[^\n]//g
/^ +void \w+\(char \(&\)\[N\].* = delete;$/s/.*/friend class hidden;/

# Protected members serve the library's own classes, and so do friends, except for operators. Line numbers stay.
s/^protected:/private:/
/^ +friend /{
    /operator|hash_value/b
    :more
    /^[^{]*;( *\/\/.*)?$|^[^\n]*\}$/b hide
    /^( +)friend .*\n\1\}$/b hide
    N
    b more
    :hide
    s/[^\n]//g
    s/^/friend class hidden;/
}
