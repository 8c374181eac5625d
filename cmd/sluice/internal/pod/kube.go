package pod

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// account is where Kubernetes puts the credentials of a pod.
const account = "/var/run/secrets/kubernetes.io/serviceaccount"

const (
	requestMax     = 5 * time.Second
	answerBytesMax = 4 << 20 // etcd keeps no object above 1.5 MiB
)

// Pod is the one that this process runs in.
type Pod struct {
	Log io.Writer // is told what is done, and waited for

	server, namespace, account string
	http                       *http.Client
	pause                      time.Duration // between two attempts
}

// Open finds the Kubernetes API as every pod does.
func Open(log io.Writer) (*Pod, error) {
	host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
	namespace, err := os.ReadFile(filepath.Join(account, "namespace"))
	if host == "" || err != nil {
		return nil, errors.New("not running in a pod with a service account: this command is for the pods of the Helm chart")
	}
	conf, err := tlsfiles.Client(filepath.Join(account, "ca.crt"), "", "")
	if err != nil {
		return nil, err
	}
	return &Pod{
		Log: log, server: "https://" + net.JoinHostPort(host, port), namespace: strings.TrimSpace(string(namespace)), account: account,
		http: &http.Client{Transport: &http.Transport{TLSClientConfig: conf}, Timeout: requestMax}, pause: time.Second,
	}, nil
}

// refusal is an answer of Kubernetes that is no success.
type refusal struct {
	Code    int    `json:"code"`
	Message string `json:"message"`
}

func (r *refusal) Error() string { return fmt.Sprintf("Kubernetes returned %d: %s", r.Code, r.Message) }

// code is the HTTP status of a refusal, 0 for any other error.
func code(err error) int {
	if r := (*refusal)(nil); errors.As(err, &r) {
		return r.Code
	}
	return 0
}

// attempts is how often Kubernetes is asked while it cannot answer.
const attempts = 3

// call sends in, if there is any, and reads the answer into out.
func (p *Pod) call(ctx context.Context, method, path string, in, out any) (err error) {
	for i := 1; ; i++ {
		err = p.callOnce(ctx, method, path, in, out)
		if c := code(err); err == nil || i == attempts || c != 0 && c < http.StatusInternalServerError && c != http.StatusTooManyRequests || !retry.Wait(ctx, p.pause) {
			return err
		}
	}
}

func (p *Pod) callOnce(ctx context.Context, method, path string, in, out any) error {
	var body bytes.Buffer
	if in != nil {
		if err := json.NewEncoder(&body).Encode(in); err != nil {
			return err
		}
	}
	token, err := os.ReadFile(filepath.Join(p.account, "token")) // it is renewed
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, method, p.server+path, &body)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	req.Header.Set("Content-Type", "application/json")
	res, err := p.http.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = res.Body.Close() }()
	answer := json.NewDecoder(io.LimitReader(res.Body, answerBytesMax))
	if res.StatusCode >= http.StatusMultipleChoices {
		r := &refusal{Message: res.Status}
		_ = answer.Decode(r) // a proxy has no better words
		r.Code = res.StatusCode
		return r
	}
	return answer.Decode(out)
}

// statefulSet is what matters of one.
type statefulSet struct {
	Spec   struct{ Replicas int }
	Status struct{ ReadyReplicas int }
}

func (p *Pod) statefulSet(ctx context.Context, name string) (s statefulSet, err error) {
	err = p.call(ctx, http.MethodGet, "/apis/apps/v1/namespaces/"+p.namespace+"/statefulsets/"+name, nil, &s)
	return s, err
}

func (p *Pod) say(format string, args ...any) { fmt.Fprintf(p.Log, format+"\n", args...) }

// until tries until f succeeds or ctx ends, and says each new reason to wait.
func (p *Pod) until(ctx context.Context, f func() error) error {
	said := ""
	for {
		err := f()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil && said != "" {
			return errors.New(said)
		}
		if err.Error() != said {
			said = err.Error()
			p.say("waiting: %s", said)
		}
		if !retry.Wait(ctx, p.pause) {
			return err
		}
	}
}
