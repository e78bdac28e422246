import pytest
from rig import Cluster


@pytest.fixture
def cluster():
    with Cluster() as started:
        yield started
