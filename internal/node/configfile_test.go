package node

import (
	"slices"
	"strings"
	"testing"
	"time"
)

const minimalConfig = "node: {id: n9, zone: a, data: data}\ncluster:\n  secret: 0123456789abcdef0123456789abcdef\n"

// environment that makes an empty file a whole configuration
var minimalEnv = []string{"SLUICE_NODE_ID=n9", "SLUICE_NODE_ZONE=a", "SLUICE_NODE_DATA=data", "SLUICE_CLUSTER_SECRET=0123456789abcdef0123456789abcdef"}

func TestFileThatNamesNothingKeepsTheDefaults(t *testing.T) {
	for _, text := range []string{"", "\n\n", "# nothing\n", "---\n", "mqtt:\n", "wal: ~\n", "flush: {interval: }\n"} {
		cfg, err := LoadConfig(temp(t, "n.yaml", text), minimalEnv, nil)
		if err != nil {
			t.Errorf("%q: %v", text, err)
			continue
		}
		if cfg.MQTT.Listen != "127.0.0.1:1883" || cfg.WAL.SegmentMiB != 64 || cfg.Flush.Interval != time.Minute {
			t.Errorf("%q: defaults are lost: %+v", text, cfg)
		}
	}
}

func TestConfigurationErrorsNamePlaceAndRemedy(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"node:\n  zonee: a\n", `[2:3] unknown field "zonee"`},
		{minimalConfig + "flush: {interval: 5}\n", `[4:19] flush.interval: "5" is not a valid duration: use a number with a unit`},
		{minimalConfig + "flush:\n  interval: soon\n", `[5:13] flush.interval: "soon" is not a valid duration`},
		{minimalConfig + "store: {retention: 30 days}\n", `"30 days" is not a valid duration: use a number with a unit, such as 500ms, 15m, 12h or 30d`},
		{minimalConfig + "store: {retention: 1w}\n", `"1w" is not a valid duration`},
		{minimalConfig + "wal: {max_mib: 10GiB}\n", `wal.max_mib: "10GiB" is not a whole number: omit fractions and units`},
		{minimalConfig + "wal: {encryption: {enabled: 2}}\n", `"2" is neither true nor false`},
		{minimalConfig + "wal: {segment_mib: 1.5}\n", `[4:20] wal.segment_mib: "1.5" is not a whole number`},
		{minimalConfig + "---\nwal: {segment_mib: 16}\n", "a second document begins"},
		{minimalConfig + "node: {id: n8}\n", `already defined`},
		{"node: {id: n9\n", "[1:7]"},
		{minimalConfig + "store: {database: 'postgres://db/x', aggregate_refresh: 100ms}\n", "store.aggregate_refresh: is 100ms: use 1s to 24h"},
		{minimalConfig + "store: {database: 'postgres://db/x', aggregate_refresh: 1500ms}\n", "store: aggregate refresh 1.5s: must be whole seconds"},
	} {
		_, err := LoadConfig(temp(t, "n.yaml", c.text), nil, nil)
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%q: %v, want %q on one line", c.text, err, c.want)
		}
	}
	for _, text := range []string{"flush: {interval: 5s}\n", "mqtt: {limits: {connects: 1.5}}\n", "store: {retention: 0s}\n", "mqtt: {limits: {connects: 100}}\n",
		"store: {retention: 30d}\n", "store: {retention: '1d12h'}\n", "store: {retention: 0}\n", "wal: {segment_mib: 0x40, encryption: {enabled: False}}\n",
		"store: {connections: 100, aggregate_refresh: 100ms}\nalerts: {webhook: {attempts: 200}}\n"} { // which are not used
		if _, err := LoadConfig(temp(t, "n.yaml", minimalConfig+text), nil, nil); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// TestValuesAreReadAlikeWhereverTheyStand: days were once for variables only.
func TestValuesAreReadAlikeWhereverTheyStand(t *testing.T) {
	for text, want := range map[string]time.Duration{"30d": 720 * time.Hour, "1.5d": 36 * time.Hour, "2d12h": 60 * time.Hour, "36h": 36 * time.Hour, "0": 0} {
		file, err := LoadConfig(temp(t, "n.yaml", minimalConfig+"store: {retention: "+text+"}\n"), nil, nil)
		variable, err2 := LoadConfig(temp(t, "n.yaml", minimalConfig), []string{"SLUICE_STORE_RETENTION=" + text}, nil)
		set, err3 := LoadConfig(temp(t, "n.yaml", minimalConfig), nil, []string{"store.retention=" + text})
		if err != nil || err2 != nil || err3 != nil || file.Store.Retention != want || variable.Store.Retention != want || set.Store.Retention != want {
			t.Errorf("%s: %v %v, %v %v, %v %v", text, file.Store.Retention, err, variable.Store.Retention, err2, set.Store.Retention, err3)
		}
	}
	for key, text := range map[string]string{"store.retention": "1y", "flush.interval": "5", "wal.max_mib": "1GiB", "mqtt.limits.connects": "many", "wal.encryption.enabled": "maybe", "wal.trailing_entries": "1.5"} {
		name := envPrefix + strings.ToUpper(strings.ReplaceAll(key, ".", "_"))
		_, variable := LoadConfig(temp(t, "n.yaml", minimalConfig), []string{name + "=" + text}, nil)
		_, set := LoadConfig(temp(t, "n.yaml", minimalConfig), nil, []string{key + "=" + text})
		if variable == nil || !strings.Contains(variable.Error(), name+": \""+text) || set == nil || !strings.Contains(set.Error(), key+": \""+text) {
			t.Errorf("%v; %v", variable, set)
		}
	}
}

func TestOverridesOfEveryKind(t *testing.T) {
	cfg, err := LoadConfig(temp(t, "n.yaml", minimalConfig+"mqtt: {proxy_from: [10.0.0.0/8]}\n"), []string{
		"SLUICE_CLUSTER_SEEDS=10.0.0.1:7401,[fd00::1]:7401", "SLUICE_MQTT_PROXY_FROM=", "SLUICE_STORE_MANUAL_MIGRATIONS=T", "SLUICE_WAL_TRAILING_ENTRIES=0x10",
		"SLUICE_MQTT_LIMITS_CONNECTS=1e3", "SLUICE_ARCHIVE_PREFIX=true", "SLUICE_LOG_FORMAT=json", "SLUICE_STORE_CONNECTIONS=8",
	}, []string{"store.connections=9", "store.manual_migrations=false", "archive.bucket=007", "archive.headers=a: 1,b: x=y"})
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(cfg.Cluster.Seeds, []string{"10.0.0.1:7401", "[fd00::1]:7401"}) || len(cfg.MQTT.ProxyFrom) != 0 || !slices.Equal(cfg.Archive.Headers, []string{"a: 1", "b: x=y"}) ||
		cfg.Store.ManualMigrations || cfg.WAL.TrailingEntries != 16 || cfg.MQTT.Limits.Connects != 1000 || cfg.Archive.Prefix != "true" || cfg.Archive.Bucket != "007" ||
		cfg.Log.Format != "json" || cfg.Store.Connections != 9 {
		t.Errorf("got %+v", cfg)
	}
	if _, err := LoadConfig(temp(t, "n.yaml", minimalConfig), nil, []string{"wal.trailing_entries=-1"}); err == nil || !strings.Contains(err.Error(), `wal.trailing_entries: "-1" must not be negative`) {
		t.Error(err)
	}
}

func TestAnAddressThatIsReadAsAMapIsNamed(t *testing.T) {
	_, err := LoadConfig(temp(t, "n.yaml", "cluster: {seeds: [10.0.0.1:7401], secret: 0123456789abcdef}\n"), nil, nil)
	if err == nil || !strings.Contains(err.Error(), "quotes around") {
		t.Errorf("got %v", err)
	}
}
