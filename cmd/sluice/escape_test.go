package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestDeviceTextCannotControlTheTerminal(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		body := `{"id":"d","attributes":{TEXT:TEXT},"latest":[{"sensor":TEXT}],"readings":[{"sensor":TEXT}]}`
		if strings.HasSuffix(r.URL.Path, "/attributes") {
			body = `{TEXT:TEXT}`
		}
		fmt.Fprint(w, strings.ReplaceAll(body, "TEXT", `"\u001b[31m\u009b\u0007\rmarker\nforged"`))
	}))
	defer srv.Close()
	for _, command := range []string{"device show d", "device attributes get d", "device latest", "query d"} {
		for _, format := range []string{"", " --json"} {
			stdout, stderr, code := sluice(t, "", strings.Fields(command+format+" --api "+srv.URL)...)
			if code != 0 || !strings.Contains(stdout, "marker") || strings.ContainsAny(stdout+stderr, "\x1b\u009b\a\r") || strings.Contains(stdout, "\nforged") {
				t.Errorf("%s%s: exit code %d, stdout %q, stderr %q", command, format, code, stdout, stderr)
			}
		}
	}
}
