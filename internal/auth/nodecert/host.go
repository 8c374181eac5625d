package nodecert

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/telemetry"
)

// knock is what a machine says that is no node yet. No message between nodes begins like it, encrypted or not.
const knock = "SLUICE-JOIN 1\n"

const (
	joinsMax     = 4                // at once, of those who have proven nothing
	greetMax     = 5 * time.Second  // until a stranger has said what it wants
	answerMax    = 30 * time.Second // until a quorum has noted that its token is used
	requestBytes = authority.RequestBytesMax * 2
)

type joinRequest struct {
	Node    telemetry.NodeID `json:"node"`
	Secret  string           `json:"secret"`
	Request []byte           `json:"request"` // certificate signing request
	Hosts   []string         `json:"hosts"`
	// Successor asks for the authority instead of a certificate, see FetchSuccessor.
	Successor bool `json:"successor,omitempty"`
}

type joinAnswer struct {
	Refused     string    `json:"refused,omitempty"`
	Time        time.Time `json:"time"`
	Certificate []byte    `json:"certificate"`
	CA          []byte    `json:"ca"`
	Authority   string    `json:"authority"`
	Cluster     Cluster   `json:"cluster"`
	Proof       []byte    `json:"proof,omitempty"` // of Authority, for a request for the successor
}

// Host lets new nodes in. All fields are needed.
type Host struct {
	Logger  *slog.Logger
	Node    telemetry.NodeID // this one
	Life    time.Duration    // of a certificate
	Keeper  *authority.Keeper
	Cluster func(context.Context) Cluster
	// Change edits the invitations of the cluster, as settings.Change does.
	Change func(ctx context.Context, edit func(string) (string, error)) error

	joins chan struct{}
}

// NewHost completes a host.
func NewHost(h Host) *Host {
	h.joins = make(chan struct{}, joinsMax)
	return &h
}

// Serve looks at a connection between nodes that has just been accepted. If it is of a machine that wants to become a
// node, it answers and returns true. Otherwise nothing has been read from it.
func (h *Host) Serve(nc net.Conn) bool {
	if !knocks(nc) {
		return false
	}
	select {
	case h.joins <- struct{}{}:
		defer func() { <-h.joins }()
	default:
		return true
	}
	_ = nc.SetDeadline(time.Now().Add(greetMax))
	if _, err := io.ReadFull(nc, make([]byte, len(knock))); err != nil {
		return true
	}
	if err := h.answer(nc); err != nil {
		h.Logger.Warn("join request rejected", "addr", nc.RemoteAddr().String(), "err", err)
	}
	return true
}

// knocks looks at the first byte and leaves it where it is.
func knocks(nc net.Conn) bool {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return false
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return false
	}
	first := make([]byte, 1)
	_ = raw.Read(func(fd uintptr) bool { // an error leaves first as it is
		_, _, err := unix.Recvfrom(int(fd), first, unix.MSG_PEEK)
		return !errors.Is(err, unix.EAGAIN)
	})
	return first[0] == knock[0]
}

func (h *Host) answer(nc net.Conn) error {
	a, err := h.Keeper.Authority()
	if err != nil {
		return err
	}
	// For this connection alone: what the node shows to others may be of another authority.
	chain, key, err := Issue(a, h.Node, nil, time.Hour)
	if err != nil {
		return err
	}
	pair, err := tls.X509KeyPair(slices.Concat(chain, a.NodesCA()), key)
	if err != nil {
		return err
	}
	conn := tls.Server(nc, &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequestClientCert})
	var req joinRequest
	if err := json.NewDecoder(io.LimitReader(conn, requestBytes)).Decode(&req); err != nil {
		return fmt.Errorf("read join request: %w", err)
	}
	_ = nc.SetDeadline(time.Now().Add(answerMax))
	ctx, cancel := context.WithTimeout(context.Background(), answerMax)
	defer cancel()
	var out joinAnswer
	if session := conn.ConnectionState(); req.Successor {
		out, err = h.successor(ctx, a, &session)
	} else {
		out, err = h.admit(ctx, a, &req, nc.RemoteAddr())
	}
	if err != nil {
		out = joinAnswer{Refused: obs.OneLine(err.Error())}
	}
	out.Time = clock.Now()
	return errors.Join(err, json.NewEncoder(conn).Encode(out), conn.CloseWrite())
}

func (h *Host) admit(ctx context.Context, a *authority.Authority, req *joinRequest, from net.Addr) (out joinAnswer, err error) {
	address, _, _ := net.SplitHostPort(from.String())
	r, err := authority.ParseRequest(req.Request)
	if err != nil {
		return out, err
	}
	err = h.Change(ctx, func(text string) (string, error) {
		return redeem(text, req.Node, req.Secret, hash(r.RawSubjectPublicKeyInfo), address, clock.Now())
	})
	if err != nil && !errors.Is(err, errUsedAlready) {
		return out, err
	}
	out = joinAnswer{CA: a.NodesCA(), Authority: h.Keeper.Text(), Cluster: h.Cluster(ctx)}
	if out.Certificate, err = a.Node(r.PublicKey, req.Node, withEndpoint(slices.Concat(Local, req.Hosts), out.Cluster.Endpoint), h.Life); err != nil {
		return out, err
	}
	h.Logger.Info("join request accepted", "member", req.Node, "addr", address)
	return out, nil
}

// Fingerprint is that of the certificate which signs nodes, as a token has it.
func Fingerprint(a *authority.Authority) []byte {
	block, _ := pem.Decode(a.NodesCA())
	sum := sha256.Sum256(block.Bytes)
	return sum[:]
}
