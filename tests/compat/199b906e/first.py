"""The first release's kit and the runner of SDK programs, with the stores and programs of this folder."""
import importlib
import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(HERE), "f91d51f"))
kit = importlib.import_module("kit")
vars(kit)["HERE"] = HERE
stores = importlib.import_module("stores")
sys.path.append(os.path.join(os.path.dirname(HERE), "6412d1f6"))
shops = importlib.import_module("shops")
