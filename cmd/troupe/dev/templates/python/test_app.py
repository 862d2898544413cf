from app import Added, Counter
from troupe.testing import StartNode, given


def test_the_rules_without_a_node() -> None:
    given(Counter).when(Counter.add(2)).then(Added(2))
    given(Counter).when(Counter.add(0)).then_refused("positive")


def test_it_clears_itself_in_a_real_node(troupe_node: StartNode) -> None:
    node = troupe_node(Counter)
    node.client.send("a", Counter.add(2))
    assert node.client.query("a", Counter.value()) == 2
    node.advance(days=1)
    assert node.client.query("a", Counter.value()) == 0
