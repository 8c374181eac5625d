package health

import (
	"testing"

	"github.com/sluice-iot/sluice/shard/device/credentials"
)

func TestDevicesThatDoNotRenewAreOneAlarm(t *testing.T) {
	day := func(id string, n int64) credentials.ExpiringSome {
		return credentials.ExpiringSome{Device: id, Ends: n * 24 * 3600}
	}
	var f Findings
	expiring(&Cluster{Nodes: []Node{
		{Expiring: credentials.Expiring{Devices: 7, Some: []credentials.ExpiringSome{day("b", 20000), day("d", 20003), day("e", 20004)}}},
		{Expiring: credentials.Expiring{Devices: 2, Some: []credentials.ExpiringSome{day("a", 19999), day("c", 20001)}}}, {},
	}}, &f)
	want := "the certificates of 9 devices are expiring or expired and have not been renewed: a on 2024-10-03, b on 2024-10-04, c on 2024-10-05, .... `sluice device credentials --expires 30d` lists them (docs/guides/security/provisioning.md#renew)"
	if len(f.Alarms) != 1 || f.Alarms[0] != want {
		t.Errorf("%q\nwant %q", f.Alarms, want)
	}
	f = Findings{}
	if expiring(&Cluster{Nodes: make([]Node, 3)}, &f); len(f.Alarms) != 0 {
		t.Errorf("without any: %q", f.Alarms)
	}
}
