"""The removal of values from other programs' text, and from the structures that contain it."""

from dataclasses import dataclass

import pytest

from corotui.cluster.masked_values import ValueMask
from corotui.cluster.masking import MASK, TextMask
from tests.support.secrets.application_logs import MESSAGES, Logged


@pytest.mark.parametrize("message", MESSAGES, ids=lambda message: message.values[0])
def test_message_loses_its_values_and_keeps_its_kind(message: Logged) -> None:
    masked = TextMask().text(message.text)
    assert [value for value in message.values if value in masked] == []
    assert message.kind in masked


@pytest.mark.parametrize(
    "text",
    [
        'could not bind IPv4 address "10.0.0.7": Address already in use',
        "Connection to 10.0.0.7:5432 on birch failed with errno 111 (ECONNREFUSED) at 2027-01-08 20:41:04.",
        'orders-db failed on birch ("could not open /etc/orders/tls.conf: No such file or directory").',
        "A firewall rule on birch drops UDP 5405-5412 (2 of 3 votes, 2 required).",
        "orders-db_monitor_10000 on birch can't run: password=(left out)",
    ],
)
def test_own_names_addresses_and_error_codes_are_kept(text: str) -> None:
    assert TextMask(["birch", "orders-db", "10.0.0.7"]).text(text) == text


@pytest.mark.parametrize(
    "text",
    ["blackhole 10.0.0.0/24", "no route to 10.0.0.0/8.", 'address "10.0.0.0/24"', "drop fd00:1::/64", "0.0.0.0/0"],
)
def test_subnet_of_an_own_address_is_kept(text: str) -> None:
    assert TextMask(["10.0.0.7", "fd00:1::7"]).text(text) == text


@pytest.mark.parametrize("subnet", ["10.0.1.0/24", "10.0.0.9/24", "10.0.0.0/30", "10.0.0.0/99", "fd00:2::/64"])
def test_other_subnet_or_host_is_a_value(subnet: str) -> None:
    assert TextMask(["10.0.0.7", "fd00:1::7"]).text(f"drop {subnet}") == f"drop {MASK}/{subnet.partition('/')[2]}"


def test_names_and_addresses_of_another_cluster_are_values() -> None:
    assert TextMask(["cedar"]).text("no route to birch at 10.0.0.7") == f"no route to {MASK} at {MASK}"


def test_each_line_of_a_text_is_masked() -> None:
    assert TextMask().text("update t set a = 'one\nzebra\ngiraffe'").splitlines()[1:] == [MASK, f"{MASK}'"]


def test_deeply_nested_quotations_end_in_a_mask() -> None:
    assert TextMask().text('"not ' * 800).rstrip().endswith(f'"{MASK}')


@dataclass(frozen=True)
class Result:
    node: str
    error: str = ""
    unforeseen: tuple[str, ...] = ()
    conf: str = ""


def test_structure_supplies_the_names_for_its_texts() -> None:
    result = Result("birch", "birch rejected zebra from 10.0.0.7", conf="ring0_addr: 10.0.0.7")
    assert ValueMask(result).apply(result) == Result("birch", f"birch rejected {MASK} from 10.0.0.7", conf=result.conf)


def test_single_word_of_output_and_sentence_in_unknown_field_are_masked() -> None:
    result = Result("birch", "zebra", ("invalid giraffe",))
    assert ValueMask(result).apply(result) == Result("birch", MASK, (f"invalid {MASK}",))


def test_object_that_occurs_twice_is_still_one_object() -> None:
    """The page of an incident report links the list to the explanation by identity."""
    result = Result("birch", "zebra")
    mask = ValueMask(result)
    assert mask.apply([result])[0] is mask.apply((result,))[0]
