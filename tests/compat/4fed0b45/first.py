"""The first release's kit, with the stores and answers of this folder."""
import importlib
import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(HERE), "f91d51f"))
kit = importlib.import_module("kit")
vars(kit)["HERE"] = HERE
stores = importlib.import_module("stores")
