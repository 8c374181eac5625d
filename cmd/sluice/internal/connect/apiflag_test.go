package connect

import (
	"net"
	"testing"
)

func TestTheFirstNodeThatAnswersIsAsked(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	gone, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	gone.Close()
	alive, dead := "http://"+l.Addr().String(), "http://"+gone.Addr().String()
	for list, want := range map[string]string{
		alive:                     alive,
		dead:                      dead,
		dead + ", " + alive:       alive,
		alive + "," + dead:        alive,
		dead + "," + dead + "/2":  dead + "/2",
		"no address," + alive:     "no address",
		dead + "," + alive + ",x": alive,
	} {
		if got := reachable(list); got != want {
			t.Errorf("%s: asks %s, want %s", list, got, want)
		}
	}
}
