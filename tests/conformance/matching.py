"""Builds requests from the dicts of the case tables (see notation.py), and compares responses with such dicts."""

from typing import Any

from google.protobuf.descriptor import FieldDescriptor  # type: ignore[import]
from google.protobuf.message import Message  # type: ignore[import]

from notation import AnyOrder, Data, Including, Deferred, Matcher, State, as_key


def resolve(value: Any, state: State) -> Any:
    """Replaces each Deferred, at any depth, with its value."""
    if isinstance(value, Deferred):
        return resolve(value.resolve(state), state)
    if isinstance(value, dict):
        return {name: resolve(content, state) for name, content in value.items()}
    return [resolve(item, state) for item in value] if isinstance(value, list) else value


def as_field(field: Any, value: Any, state: State) -> Any:
    """Converts a table's value to the type of the protobuf field."""
    value = resolve(value, state)
    if field.type == FieldDescriptor.TYPE_BYTES and isinstance(value, str):
        return value.encode() if field.name in ('value', 'blob') else as_key(value, state)
    if field.type == FieldDescriptor.TYPE_ENUM and isinstance(value, str):
        return field.enum_type.values_by_name[value].number
    return value


def fill(message: Message, data: Data, state: State) -> Message:
    for name, value in data.items():
        field = message.DESCRIPTOR.fields_by_name[name]
        if field.label == FieldDescriptor.LABEL_REPEATED:
            for item in resolve(value, state):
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


def difference(expected: Any, found: Any, state: State, path: str = 'response',
               field: Any = None) -> str | None:
    """Describes the first mismatch, or returns None if `found` matches."""
    if isinstance(expected, Matcher):
        try:
            fits = expected.matches(found, state)
        except TypeError:
            fits = False  # The value has the wrong type.
        return None if fits else f'{path} is {render(found, state, field)}, not {expected}'
    if isinstance(expected, Deferred):
        value = expected.resolve(state)
        mismatch = difference(value, found, state, path, field)
        return mismatch and (mismatch if isinstance(value, (dict, list)) else f'{mismatch} ({expected})')
    if isinstance(expected, AnyOrder):
        return unordered_difference(expected, list(found), state, path, field)
    if isinstance(expected, Including):
        rest = iter(found)
        for want in expected.items:
            if not any(difference(want, item, state, path, field) is None for item in rest):
                return f'{path} is {render(found, state, field)}: {want} is missing, or too early'
        return None
    if isinstance(expected, dict) and isinstance(found, (Message, dict)):
        return fields_difference(expected, found, state, path)
    if isinstance(expected, list) and is_list(found):
        if len(expected) != len(found):
            return f'{path} has {len(found)} items, not {len(expected)}'
        return next(filter(None, (difference(want, item, state, f'{path}[{i}]', field)
                                  for i, (want, item) in enumerate(zip(expected, found)))), None)
    want = as_field(field, expected, state) if field else expected
    if type(want) is type(found) and want == found:
        return None
    return f'{path} is {render(found, state, field)}, not {expected!r}'


def is_list(value: Any) -> bool:
    """Whether the value is a Python list or a repeated field."""
    return hasattr(value, 'append')


def unordered_difference(expected: AnyOrder, found: list[Any], state: State, path: str, field: Any) -> str | None:
    if len(found) != len(expected.items):
        return f'{path} has {len(found)} items, not {len(expected.items)}'
    for want in expected.items:
        fits = [i for i, item in enumerate(found) if difference(want, item, state, path, field) is None]
        if not fits:
            return f'{path} has no item like {want}'
        del found[fits[0]]
    return None


def fields_difference(expected: Data, found: Any, state: State, path: str) -> str | None:
    is_message = isinstance(found, Message)
    # A protobuf field counts as present unless it is 0 or empty.
    present = {field.name for field, _ in found.ListFields()} if is_message else set(found)
    if not path.endswith('.header') and '*' not in expected:
        for name in sorted(present - set(expected) - {'header'}):
            field = found.DESCRIPTOR.fields_by_name[name] if is_message else None
            content = getattr(found, name) if is_message else found[name]
            return f'{path}.{name} is {render(content, state, field)}, and should not be there'
    for name, want in expected.items():
        if name == '*':
            continue
        field = found.DESCRIPTOR.fields_by_name[name] if is_message else None
        mismatch: str | None = None
        if want is None:
            mismatch = f'{path}.{name} should not be there' if name in present else None
        elif name not in present and (not is_message or isinstance(want, dict)):
            mismatch = f'{path}.{name} is missing'
        else:
            content = getattr(found, name) if is_message else found[name]
            if isinstance(content, Message) and name not in present:
                content = None
            mismatch = difference(want, content, state, f'{path}.{name}', field)
        if mismatch:
            return mismatch
    return None


def render(found: Any, state: State, field: Any = None) -> str:
    """Formats a response in the notation of the tables."""
    if isinstance(found, Message):
        items = (f'{each.name!r}: {render(value, state, each)}' for each, value in found.ListFields())
        return '{' + ', '.join(items) + '}'
    if is_list(found):
        return '[' + ', '.join(render(item, state, field) for item in found) + ']'
    if field is None:
        return repr(found)
    if field.type == FieldDescriptor.TYPE_ENUM:
        return repr(field.enum_type.values_by_number[found].name)
    if isinstance(found, bytes) and (found.startswith(state.prefix) or field.name == 'value'):
        return repr(found[0 if field.name == 'value' else len(state.prefix):].decode('latin-1')[:1000])
    if isinstance(found, int) and 'revision' in field.name and found and found >= state.revision - 1:
        return f'rev({found - state.revision})'
    return repr(found)
