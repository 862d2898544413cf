"""A model loop with tools. Each call of the model and of a tool is a step, so a crash repeats none that has ended."""
import asyncio
from dataclasses import dataclass, field

from troupe import Aggregate, Run, StepFailed, Stored, command, process


@dataclass
class Asked:
    question: str


@dataclass
class Answered:
    text: str


class Chat(Aggregate):
    @command
    def ask(self, question: str) -> Asked:
        return Asked(question)

    @command
    def answer(self, text: str) -> Answered:
        return Answered(text)


@dataclass
class Turn:
    text: str = ""
    searches: list[str] = field(default_factory=list)


async def ask_model(messages: list[str]) -> Turn:
    """Stands in for a model's API: it searches for each word of the question, and then answers."""
    if len(messages) == 1:
        return Turn(searches=messages[0].split())
    return Turn(f"I have read {sum(map(len, messages[1:]))} characters")


def search(word: str) -> str:
    """Stands in for a tool with long results."""
    return word[0] * 200_000


@process(Chat)
async def agent(event: Stored[Asked], run: Run) -> str:
    messages, text = [event.data.question], "I have found no answer"
    try:
        for number in range(20):
            turn = await run.step(f"model-{number}", ask_model, list(messages), timeout=120, tries=5)
            if not turn.searches:
                text = turn.text
                break
            messages += await asyncio.gather(*[run.step(f"search-{number}-{n}", search, word, tries=3)
                                               for n, word in enumerate(turn.searches)])
    except StepFailed as failure:
        text = f"I cannot answer now: {failure.error}"
    await run.send(event.id, Chat.answer(text))
    return text
