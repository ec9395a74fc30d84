"""Makes requests of the tables' dicts, and compares answers with them."""

from typing import Any

from google.protobuf.descriptor import FieldDescriptor  # type: ignore[import]
from google.protobuf.message import Message  # type: ignore[import]

from notation import AnyOrder, Data, Including, Known, Matcher, State, as_key


def plain(value: Any, state: State) -> Any:
    """With all that is known only now filled in."""
    if isinstance(value, Known):
        return plain(value.find(state), state)
    if isinstance(value, dict):
        return {name: plain(content, state) for name, content in value.items()}
    return [plain(item, state) for item in value] if isinstance(value, list) else value


def as_field(field: Any, value: Any, state: State) -> Any:
    """A table's value as the field has it."""
    value = plain(value, state)
    if field.type == FieldDescriptor.TYPE_BYTES and isinstance(value, str):
        return value.encode() if field.name in ('value', 'blob') else as_key(value, state)
    if field.type == FieldDescriptor.TYPE_ENUM and isinstance(value, str):
        return field.enum_type.values_by_name[value].number
    return value


def fill(message: Message, data: Data, state: State) -> Message:
    for name, value in data.items():
        field = message.DESCRIPTOR.fields_by_name[name]
        if field.label == FieldDescriptor.LABEL_REPEATED:
            for item in plain(value, state):
                if field.message_type:
                    fill(getattr(message, name).add(), item, state)
                else:
                    getattr(message, name).append(as_field(field, item, state))
        elif field.message_type:
            getattr(message, name).SetInParent()
            fill(getattr(message, name), value, state)
        else:
            setattr(message, name, as_field(field, value, state))
    return message


def difference(expected: Any, found: Any, state: State, path: str = 'answer',
               field: Any = None) -> str | None:
    """What is the first thing in the answer that is not as expected?"""
    if isinstance(expected, Matcher):
        try:
            fits = expected.holds(found, state)
        except TypeError:
            fits = False  # It is of another kind.
        return None if fits else f'{path} is {written(found, state, field)}, not {expected}'
    if isinstance(expected, Known):
        value = expected.find(state)
        told = difference(value, found, state, path, field)
        return told and (told if isinstance(value, (dict, list)) else f'{told} ({expected})')
    if isinstance(expected, AnyOrder):
        return any_order(expected, list(found), state, path, field)
    if isinstance(expected, Including):
        rest = iter(found)
        for wanted in expected.items:
            if not any(difference(wanted, item, state, path, field) is None for item in rest):
                return f'{path} is {written(found, state, field)}: {wanted} is missing, or too early'
        return None
    if isinstance(expected, dict) and isinstance(found, (Message, dict)):
        return fields(expected, found, state, path)
    if isinstance(expected, list) and is_list(found):
        if len(expected) != len(found):
            return f'{path} has {len(found)} items, not {len(expected)}'
        return next(filter(None, (difference(wanted, item, state, f'{path}[{i}]', field)
                                  for i, (wanted, item) in enumerate(zip(expected, found)))), None)
    wanted = as_field(field, expected, state) if field else expected
    if type(wanted) is type(found) and wanted == found:
        return None
    return f'{path} is {written(found, state, field)}, not {expected!r}'


def is_list(value: Any) -> bool:
    """Whether it is one of ours or a repeated field."""
    return hasattr(value, 'append')


def any_order(expected: AnyOrder, found: list[Any], state: State, path: str, field: Any) -> str | None:
    if len(found) != len(expected.items):
        return f'{path} has {len(found)} items, not {len(expected.items)}'
    for wanted in expected.items:
        fits = [i for i, item in enumerate(found) if difference(wanted, item, state, path, field) is None]
        if not fits:
            return f'{path} has no item like {wanted}'
        del found[fits[0]]
    return None


def fields(expected: Data, found: Any, state: State, path: str) -> str | None:
    is_message = isinstance(found, Message)
    # Of a JSON object, what is there. Of a message, what is not 0 or empty.
    there = {field.name for field, _ in found.ListFields()} if is_message else set(found)
    if not path.endswith('.header') and '*' not in expected:
        for name in sorted(there - set(expected) - {'header'}):
            field = found.DESCRIPTOR.fields_by_name[name] if is_message else None
            content = getattr(found, name) if is_message else found[name]
            return f'{path}.{name} is {written(content, state, field)}, and should not be there'
    for name, wanted in expected.items():
        if name == '*':
            continue
        field = found.DESCRIPTOR.fields_by_name[name] if is_message else None
        told: str | None = None
        if wanted is None:
            told = f'{path}.{name} should not be there' if name in there else None
        elif name not in there and (not is_message or isinstance(wanted, dict)):
            told = f'{path}.{name} is missing'
        else:
            content = getattr(found, name) if is_message else found[name]
            if isinstance(content, Message) and name not in there:
                content = None
            told = difference(wanted, content, state, f'{path}.{name}', field)
        if told:
            return told
    return None


def written(found: Any, state: State, field: Any = None) -> str:
    """An answer as the tables would have it."""
    if isinstance(found, Message):
        told = (f'{part.name!r}: {written(value, state, part)}' for part, value in found.ListFields())
        return '{' + ', '.join(told) + '}'
    if is_list(found):
        return '[' + ', '.join(written(item, state, field) for item in found) + ']'
    if field is None:
        return repr(found)
    if field.type == FieldDescriptor.TYPE_ENUM:
        return repr(field.enum_type.values_by_number[found].name)
    if isinstance(found, bytes) and (found.startswith(state.prefix) or field.name == 'value'):
        return repr(found[0 if field.name == 'value' else len(state.prefix):].decode('latin-1')[:1000])
    if isinstance(found, int) and 'revision' in field.name and found and found >= state.revision - 1:
        return f'rev({found - state.revision})'
    return repr(found)
