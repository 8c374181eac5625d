package node

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestOnlyAllowedHostNamesReachTheAPI(t *testing.T) {
	config := HTTPConfig{AllowedHosts: []string{"localhost", "*.localhost"}}
	handler := config.checkHost(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for host, want := range map[string]int{
		"127.0.0.1:8080":        http.StatusOK,
		"[::1]:8080":            http.StatusOK,
		"LOCALHOST:8080":        http.StatusOK,
		"n0.localhost":          http.StatusOK,
		"rebound.example:8080":  http.StatusMisdirectedRequest,
		"localhost.example.net": http.StatusMisdirectedRequest,
	} {
		r := httptest.NewRequest(http.MethodGet, "/api/v1/devices", nil)
		r.Host = host
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("%s: got %d, want %d", host, w.Code, want)
		}
	}
}
