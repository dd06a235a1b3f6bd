// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_PROTOBUF_FIELDS_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_PROTOBUF_FIELDS_HPP

#include <perdure/error.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/own_bytes.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/system/system_error.hpp>

#include <algorithm>
#include <concepts>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <google/protobuf/unknown_field_set.h>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

/* The fields and enum values of protobuf messages, as the members of a group announce them. Each has
 * its own entry, because the highest number would miss a new field that fills a gap.
 */
namespace perdure::detail::protobuf_fields {

namespace pb = google::protobuf;

/// @param type  the descriptor of a message or an enum
template <class Descriptor>
std::string entry_name(Descriptor const& type, int number)
{
    return field_mark + std::string(type.full_name()) + '=' + std::to_string(number);
}

/// Adds the entries of a message, and of all types inside it, unless `all` has them.
inline void add(pb::Descriptor const& outermost, class_versions& all)
{
    std::set<std::string> names;
    std::set<pb::Descriptor const*> seen{&outermost};
    for (std::vector<pb::Descriptor const*> pending{&outermost}; !pending.empty();) {
        auto const& type = *pending.back();
        pending.pop_back();
        std::vector<pb::FieldDescriptor const*> fields;
        if (type.extension_range_count() != 0)
            type.file()->pool()->FindAllExtensions(&type, &fields);
        for (int i = 0; i != type.field_count(); ++i)
            fields.push_back(type.field(i));
        for (auto const* const field : fields) {
            names.insert(entry_name(type, field->number()));
            if (auto const* const values = field->enum_type())
                for (int i = 0; i != values->value_count(); ++i)
                    names.insert(entry_name(*values, values->value(i)->number()));
            if (auto const* const inner = field->message_type(); inner && seen.insert(inner).second)
                pending.push_back(inner);
        }
    }
    for (auto const& listed : all)
        names.erase(listed.name);
    for (auto const& name : names)
        all.push_back({name, 1});
}

/// Throws errc::unsupported_version for a message that a program would understand only in part.
class checker {
public:
    /// @param readers  outlive it; null: they know what this program knows
    static checker for_saving(class_versions const* readers)
    {
        checker c;
        if (readers)
            for (auto const& entry : *readers)
                if (entry.version == 0 && entry.name.starts_with(field_mark))
                    c.readers_lack_.insert(entry.name);
        return c;
    }
    /// A log may have commands from before a field was removed.
    static checker for_loading()
    {
        checker c;
        c.allows_reserved_ = true;
        return c;
    }

    void check(pb::Message const& message) const
    {
        auto const& type = *message.GetDescriptor();
        auto const& reflection = *message.GetReflection();
        auto const& unknown = reflection.GetUnknownFields(message);
        for (int i = 0; i != unknown.field_count(); ++i)
            check_unknown(type, unknown.field(i));
        std::vector<pb::FieldDescriptor const*> fields;
        reflection.ListFields(message, &fields);
        for (auto const* const field : fields) {
            check_readers_know(type, field->number());
            if (field->message_type() || field->enum_type())
                check_values(message, *field);
        }
    }

private:
    void check_values(pb::Message const& m, pb::FieldDescriptor const& field) const
    {
        auto const& r = *m.GetReflection();
        bool const many = field.is_repeated();
        for (int i = 0, count = many ? r.FieldSize(m, &field) : 1; i != count; ++i)
            if (auto const* const values = field.enum_type())
                check_enum(*values,
                           many ? r.GetRepeatedEnumValue(m, &field, i) : r.GetEnumValue(m, &field));
            else
                check(many ? r.GetRepeatedMessage(m, &field, i) : r.GetMessage(m, &field));
    }

    void check_enum(pb::EnumDescriptor const& type, int number) const
    {
        if (type.FindValueByNumber(number))
            check_readers_know(type, number);
        else
            check_removed(type, number);
    }

    void check_unknown(pb::Descriptor const& type, pb::UnknownField const& unknown) const
    {
        // proto2 keeps an unknown value of an enum among the unknown fields.
        auto const* const field = type.FindFieldByNumber(unknown.number());
        if (field && field->enum_type() && unknown.type() == pb::UnknownField::TYPE_VARINT)
            check_removed(*field->enum_type(), static_cast<int>(unknown.varint()));
        else
            check_removed(type, unknown.number());
    }

    template <class Descriptor>
    void check_removed(Descriptor const& type, int number) const
    {
        // The text lacks the number, because senders choose it, and explained() keeps each text.
        if (!allows_reserved_ || !type.IsReservedNumber(number))
            refuse("a field or value of " + std::string(type.full_name()) +
                   " that this program does not know; upgrade it, or remove that from the command");
    }

    template <class Descriptor>
    void check_readers_know(Descriptor const& type, int number) const
    {
        if (!readers_lack_.empty() && readers_lack_.contains(entry_name(type, number)))
            refuse("number " + std::to_string(number) + " of " + std::string(type.full_name()) +
                   ", which a member of the group does not know; upgrade and start all members");
    }

    [[noreturn]] static void refuse(std::string why)
    {
        throw boost::system::system_error(explained(errc::unsupported_version, std::move(why)));
    }

    std::set<std::string_view> readers_lack_;
    bool allows_reserved_ = false;
};

/// Gives own_bytes a schema: see has_schema. Messages of the lite runtime have no reflection.
template <class Message>
struct schema_of {};

template <class Message>
    requires std::derived_from<Message, pb::Message>
struct schema_of<Message> {
    struct schema {
        static void add_fields(class_versions& all) { add(*Message::GetDescriptor(), all); }
        static void check_saved(Message const& m, class_versions const* readers)
        {
            // The readers of commands list fields. Those of a state, which may keep unknown fields,
            // list only classes.
            auto const is_field = [](auto const& c) { return c.name.starts_with(field_mark); };
            if (!readers || std::ranges::any_of(*readers, is_field))
                checker::for_saving(readers).check(m);
        }
        static void check_loaded(Message const& m) { checker::for_loading().check(m); }
    };
};

} // namespace perdure::detail::protobuf_fields

#endif
