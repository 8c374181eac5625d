"""TestPythonClient in e2e runs this against three secured nodes, with the package installed from a wheel."""

import os
import signal
import subprocess
import sys
from datetime import datetime, timedelta

import numpy as np
import pandas as pd
import pytest

import sluice

pytestmark = pytest.mark.filterwarnings("error")
NODES = os.environ["SLUICE_API"].split(",")
START = pd.Timestamp("2026-10-25", tz="UTC")  # clocks in Europe go back at 01:00


@pytest.fixture
def client():
    with sluice.Client() as c:
        yield c


def minutes(n):
    return pd.date_range(START, periods=n, freq="min", name="time").as_unit("us")


def test_wide_frame_round_trips(client):
    columns = {"a, b°": [0.1 + 0.2, np.nan, 1e-300], "count": pd.array([None, 2, 3], "Int64"), "mode": ["RUN", None, '=A1 "x"']}
    frame = pd.DataFrame(columns, (minutes(3) + pd.Timedelta(1, "us")).as_unit("us"))
    assert client.write(frame, device="007").applied == 3
    assert client.write(frame, device="007") == sluice.WriteResult(duplicate=3)
    got = client.readings("007", include="text", wide=True)
    expected = frame.astype({"count": float}).fillna({"mode": "-"})
    pd.testing.assert_frame_equal(got.loc["007"].fillna({"mode": "-"}), expected, check_exact=True, check_names=False, check_freq=False)
    assert client.write(got) == sluice.WriteResult(duplicate=3)
    assert list(client.readings("007", sensors="a, b°", start="2026-10-25 00:01").value) == [1e-300]


def test_application_methods(client):
    client.write(pd.DataFrame({"mode": ["eco", "eco", "boost"], "kw": [1.0, 2.0, 3.0]}, minutes(3)), device="app-1")
    assert {row["sensor"]: row.get("text", row["value"]) for row in client.latest("app-1")} == {"kw": 3, "mode": "boost"}
    assert [device["id"] for device in client.devices('id like "app-*"')] == ["app-1"]
    assert client.device("app-1")["attributes"]["mode"] == "boost"
    assert [(x["state"], x["readings"]) for x in client.timeline("app-1", "mode", start=START)] == [("eco", 2), ("boost", 1)]
    assert list(client.alerts("app-1", open=True, rule="none", start="2h")) == []
    assert client.request("GET", "/latest", query={"devices": "app-1"})["readings"][0]["value"] == 3
    client.delete_readings("app-1", "kw", start=START, end=minutes(3)[2])
    assert list(client.readings("app-1").value) == [3]
    client.delete_device("app-1", data=True)
    assert list(client.devices('id like "app-*"')) == []


def test_pandas_is_imported_only_for_frames():
    program = "import sluice, sys; c = sluice.Client(); c.latest(); list(c.alerts(start='2h')); assert 'pandas' not in sys.modules"
    subprocess.run([sys.executable, "-c", program], check=True)


def test_long_frame_keeps_repeated_times_and_status(client):
    frame = pd.DataFrame({"device_id": 12, "time": START, "sensor": "v", "value": [1.0, 2.0, 3.0], "status": [None, None, "bad"]})
    client.write(frame)
    assert list(client.readings("12", wide=True).v) == [1, 2]
    got = client.readings("12", include="bad")
    assert list(got[got.status == "bad"].value) == [3]
    assert client.write(got).applied == 0


@pytest.mark.parametrize("unit", ["s", "ms", "ns"])
def test_local_times_across_a_change_of_the_clocks(client, unit):
    local = minutes(180).tz_convert("Europe/Oslo")
    client.write(pd.DataFrame({"v": range(180)}, local.tz_localize(None).as_unit(unit)), device=unit, tz="Europe/Oslo")
    assert list(client.readings(unit, tz="Europe/Oslo").time) == list(local)
    day = client.buckets(unit, step="1d", agg="count", tz="Europe/Oslo")
    assert (str(day.time[0]), list(day["count"])) == ("2026-10-25 00:00:00+02:00", [180])


def test_lossy_writes_are_reported(client):
    orders = [f"A-{i}" for i in range(300)]
    client.write(pd.DataFrame({"order": orders}, minutes(300)), device="press")
    assert list(client.readings("press", include="text").text) == orders
    for value, cause in [("x" * 200, "128 bytes"), (2**53 + 1, "rounded")]:
        with pytest.raises(sluice.WriteError, match=cause):
            client.write(pd.DataFrame({"v": [value]}, minutes(1)), device="press")


def test_corrected_frame_replaces_its_period(client):
    frame = pd.DataFrame({"kwh": [1.0, 2, 3, 4, 5], "other": 7.0}, minutes(5))
    client.write(frame, device="corrected", replace=True)
    corrected = pd.DataFrame({"kwh": [2, 30, np.nan]}, minutes(4)[1:])
    for _ in range(2):
        client.write(corrected, device="corrected", replace=True)
        assert list(client.readings("corrected", sensors="kwh").value) == [1, 2, 30, 5]
    for wrong, period in [(corrected * np.inf, True), (corrected, ("2026-01-01", "2026-01-02"))]:
        with pytest.raises(ValueError, match="nothing was replaced"):
            client.write(wrong, device="corrected", replace=period)
    client.write(corrected, device="corrected", replace=("2026-10-25", "2026-10-26"))
    week = client.buckets("corrected", step="W", agg="sum")
    assert (list(week["sum"]), week.time[0].day_name()) == ([32, 35], "Monday")


@pytest.mark.parametrize("failing", [range(9), range(1, 2), range(1, 9)], ids=["always", "once", "after_deletion"])
def test_failed_replacement_keeps_the_old_readings(client, monkeypatch, tmp_path, failing):
    device = f"kept-{failing.start}-{failing.stop}"
    client.write(pd.DataFrame({"a, b": [0.1, 2], "mode": ["RUN", "IDLE"]}, minutes(2)), device=device)
    columns = ["time", "sensor", "value", "text"]
    before = client.readings(device, include="text")[columns]
    send = client._transport.send
    writes = iter(range(9))

    def unreliable(method, *rest):
        if method == "POST" and next(writes) in failing:
            raise sluice.UnavailableError("no route")
        return send(method, *rest)

    with monkeypatch.context() as patch, pytest.raises(sluice.UnavailableError):
        patch.setattr("tempfile.tempdir", str(tmp_path))
        patch.setattr(client._transport, "send", unreliable)
        client.write(pd.DataFrame({"a, b": [5, 6], "mode": "STOP"}, minutes(2)), device=device, replace=True)
    if failing == range(1, 9):
        client.write(pd.read_parquet(next(tmp_path.iterdir())))
    else:
        assert not list(tmp_path.iterdir())
    pd.testing.assert_frame_equal(client.readings(device, include="text")[columns], before)


def test_ambiguous_input_is_refused(client):
    for time, cause in [
        (1769181886, "datetimes"),
        (datetime.fromisoformat("2026-01-01"), "time zone"),
        (pd.Timestamp(1769181886, tz="UTC"), "1974"),
    ]:
        with pytest.raises(ValueError, match=cause):
            client.write(pd.DataFrame({"time": [time], "v": 1}), device="never")
    with pytest.raises(ValueError, match="devices is empty"):
        client.readings([])
    with pytest.raises(sluice.HTTPError, match="never"):
        client.readings("never")
    with pytest.warns(sluice.SluiceWarning, match="never"):
        assert client.buckets("never", step="1h", wide=True).empty


def test_invalid_rows_are_named_and_the_others_stored(client):
    frame = pd.DataFrame({"device_id": ["ok", "not/ok", "ok"], "time": minutes(3), "v": [1, 2, np.inf]}, ["x", "y", "z"])
    with pytest.raises(sluice.WriteError) as failure:
        client.write(frame)
    assert sorted(row for row, _ in failure.value.result.problems) == ["y", "z"]
    assert list(client.readings("ok").value) == [1]
    assert client.readings("ok", start="2200-01-01", wide=True).empty
    with pytest.raises(sluice.WriteError, match="'y'"):
        client.write(frame.loc[["y"]])


def test_fleet_queries_agree_with_pandas(client):
    ids = [f"meter-{i:030}" for i in range(1200)]
    frame = pd.MultiIndex.from_product([ids, minutes(4)], names=["device_id", "time"]).to_frame(index=False)
    frame = frame.assign(kw=frame.index % 97, site=np.where(frame.index < 2000, "Oslo", "NA"))
    client.write(frame, attributes="site")
    got = client.readings(frame.device_id, attributes="site")
    assert (list(got.value), list(got.site)) == (list(frame.kw), list(frame.site))
    assert list(client.buckets(ids, step=timedelta(minutes=1), limit=700, wide=True).kw) == list(frame.kw)
    sites = client.buckets(sensors="kw", step="1h", by="site", agg=["sum", "p50"]).set_index("site")
    assert sites[["sum", "p50"]].to_numpy().tolist() == frame.groupby("site").kw.agg(["sum", "median"]).to_numpy().tolist()
    period = {"start": START, "end": minutes(4)[-1], "step": "1m"}
    sums = frame.groupby(["site", "time"]).kw.sum()
    assert client.promql("sum by (site) (kw)", **period).set_index(["site", "time"]).value.to_dict() == sums.to_dict()
    assert list(client.promql("sum by (site) (kw)", wide=True, **period)['{site="Oslo"}']) == list(sums["Oslo"])
    assert list(client.promql("1 / 0").value) == [np.inf]
    assert client.promql("vector(1) > 2").empty
    with pytest.raises(sluice.HTTPError, match="parse error"):
        client.promql("sum(")


def test_shadows_and_commands(client):
    version = client.update_shadow("valve", "a:b", desired={"open": np.int64(3)})["version"]
    assert client.shadow("valve", "a:b")["state"]["delta"] == {"open": 3}
    with pytest.raises(sluice.HTTPError, match="412"):
        client.update_shadow("valve", "a:b", desired=None, version=version + 1)
    client.delete_shadow("valve", "a:b")
    with pytest.raises(sluice.HTTPError, match="404"):
        client.shadow("valve", "a:b")
    with pytest.warns(sluice.SluiceWarning, match="unknown"):
        command = client.send_command("absent", "reboot", {"delay": 1}, timeout=timedelta(seconds=1), wait=120)
    assert (command["status"], command["payload"]) == ("TIMED_OUT", {"delay": 1})


def test_wrong_credentials_are_not_retried(monkeypatch):
    with sluice.Client(token="wrong") as c, pytest.raises(sluice.HTTPError, match="401"):
        c.promql("1")
    monkeypatch.delenv("SLUICE_API_CA")
    with sluice.Client() as c, pytest.raises(sluice.Error, match="pass the CA"):
        c.promql("1")


def test_feed_and_writes_survive_the_death_of_their_node(client):
    frame = pd.DataFrame({"v": range(3000)}, minutes(3000))
    batches = client.feed("billing", create="latest", limit=500)
    client.write(frame[:1500], device="pump")
    first, second = next(batches), next(batches)
    first.commit()
    os.kill(int(os.environ["NODE_PIDS"].split()[client._transport.current]), signal.SIGKILL)
    dead = NODES[client._transport.current]
    client.write(frame[1500:], device="pump")
    assert next(batches).records[0]["value"] == second.records[-1]["value"] + 1
    values = list(first.frame().value)
    for batch in client.feed("billing", follow=False):
        values += list(batch.frame().value)
        batch.commit()
    assert values == list(frame.v) == list(client.readings("pump").value)
    assert not list(client.feed("billing", follow=False))
    with sluice.Client(dead, retry_for=0.1) as alone, pytest.raises(sluice.UnavailableError):
        alone.promql("1")


def test_list_of_nodes_applies_only_to_its_own_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SLUICE_API_NODES", ",".join(NODES))
    for api, nodes in [(NODES[0], NODES), (NODES[1], NODES[1:2])]:
        monkeypatch.setenv("SLUICE_API", api)
        with sluice.Client() as c:
            assert c._transport.nodes == nodes
