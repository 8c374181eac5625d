package coap

import (
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func buildMbedTLSClient(t *testing.T) string {
	testenv.Extended(t)
	if _, err := exec.LookPath("gcc"); err != nil {
		testenv.Missing(t, "gcc is not installed: run make test-deps")
	}
	bin, err := exec.CommandContext(t.Context(), "../../../deploy/tools.sh", "mbedtls").Output()
	if err != nil {
		testenv.Missing(t, "deploy/tools.sh mbedtls: %v", err)
	}
	root := filepath.Dir(strings.TrimSpace(string(bin)))
	client := filepath.Join(t.TempDir(), "client")
	build := exec.CommandContext(t.Context(), "gcc", "-Wall", "-o", client, "testdata/mbedtls.c", "-I"+root+"/include",
		"-L"+root+"/lib", "-Wl,-rpath,"+root+"/lib", "-lmbedtls", "-lmbedx509", "-lmbedcrypto")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return client
}

func TestMbedTLSWithAConnectionID(t *testing.T) {
	client := buildMbedTLSClient(t)
	table := newSessionTable(t)
	table.awake.Store(0)
	_, port, _ := net.SplitHostPort(table.socket.conn.LocalAddr().String())
	for suites, want := range map[string]string{
		"008D 00AE 008C C0A8": "C0A8 cid=1", // an nRF91 modem
		"C0A4":                "C0A4 cid=1",
		"C0A9":                "C0A9 cid=1",
		"00AE 00A8":           "00A8 cid=1",
		"00AE":                "00AE cid=0",
	} {
		args := append([]string{port, string(testKey)}, strings.Fields(suites)...)
		if out, err := exec.CommandContext(t.Context(), client, args...).CombinedOutput(); string(out) != want+" 2.04 2.04" {
			t.Errorf("suites %s: got %q (%v), want %s and two responses", suites, out, err, want)
		}
	}
}
