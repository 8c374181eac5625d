package devices

import (
	"context"
	"crypto/ecdh"
	"crypto/hpke"
	"fmt"
	"log/slog"
	"time"

	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
)

const (
	// shareEvery is below the delay after which most clients retry, perhaps at another node.
	shareEvery   = 2 * time.Second
	shareTimeout = 5 * time.Second
	// fullCopies is the number of peers whose whole cache a process copies; one of them may have restarted too. After that
	// it copies only digests that a peer has computed, so evicted entries cannot circulate.
	fullCopies = 2
	shareInfo  = "sluice password digests v1"
)

type digestsRequest struct {
	From cachePosition
	All  bool
	Key  []byte // an ephemeral public key, sealed with the cluster secret
}

type digestsResponse struct {
	Next cachePosition
	More bool
	Page []byte // encrypted to the request's key, then sealed with the cluster secret
}

var (
	digestsMethod = noderpc.Method[digestsRequest, digestsResponse]{Name: "password-digests", Bulk: true}
	shareKEM      = hpke.DHKEM(ecdh.X25519())
)

// DigestSharer copies password digests from the memory of other nodes, so that the cluster hashes each password once for
// as long as any node runs. Connections to nodes of version 1.3 may be unencrypted. Ephemeral keys keep recorded traffic unreadable
// even if the cluster secret leaks later.
type DigestSharer struct {
	logger  *slog.Logger
	login   *Login
	nodes   *noderpc.Nodes
	secrets secretbox.Keyring

	positions map[string]cachePosition // by peer
	copied    map[string]bool          // peers whose whole cache has been copied
}

// NewDigestSharer starts to answer the requests of other nodes.
func NewDigestSharer(logger *slog.Logger, login *Login, nodes *noderpc.Nodes, secrets secretbox.Keyring) *DigestSharer {
	s := &DigestSharer{
		logger: logger, login: login, nodes: nodes, secrets: secrets,
		positions: map[string]cachePosition{}, copied: map[string]bool{},
	}
	digestsMethod.Handle(nodes, s.respond)
	return s
}

// Run copies from the reachable other nodes, which peers lists, until ctx ends. A failure only costs hashes.
func (s *DigestSharer) Run(ctx context.Context, peers func() []string) {
	for ; ctx.Err() == nil; retry.Wait(ctx, shareEvery) {
		if s.login.Mode() == Off {
			continue
		}
		for _, peer := range peers() {
			if err := s.copyFrom(ctx, peer); err != nil {
				s.logger.Debug("cannot copy password digests", "peer", peer, "err", err)
			}
		}
	}
}

func (s *DigestSharer) copyFrom(ctx context.Context, peer string) error {
	key, err := shareKEM.GenerateKey()
	if err != nil {
		return fmt.Errorf("generate key: %w", err)
	}
	request := digestsRequest{All: !s.copied[peer] && len(s.copied) < fullCopies}
	if request.Key, err = s.secrets.Seal(key.PublicKey().Bytes()); err != nil {
		return err
	}
	for more := true; more; {
		request.From = s.positions[peer]
		asking, cancel := context.WithTimeout(ctx, shareTimeout)
		response, err := digestsMethod.Ask(asking, s.nodes, peer, request)
		cancel()
		if err != nil {
			return err
		}
		if err := s.accept(key, response.Page); err != nil {
			return fmt.Errorf("decrypt page: %w", err)
		}
		s.positions[peer] = response.Next
		more = response.More
	}
	s.copied[peer] = true
	return nil
}

func (s *DigestSharer) accept(key hpke.PrivateKey, sealed []byte) error {
	if len(sealed) == 0 {
		return nil
	}
	encrypted, err := s.secrets.Open(sealed)
	if err != nil {
		return err
	}
	page, err := hpke.Open(key, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(shareInfo), encrypted)
	if err == nil {
		s.login.hasher.cache.putPage(page)
	}
	return err
}

func (s *DigestSharer) respond(_ context.Context, request digestsRequest) (out digestsResponse, err error) {
	var page []byte
	page, out.Next, out.More = s.login.hasher.cache.page(request.From, request.All)
	if len(page) == 0 {
		return out, nil
	}
	encoded, err := s.secrets.Open(request.Key)
	if err != nil {
		return out, fmt.Errorf("authenticate key: %w", err)
	}
	key, err := shareKEM.NewPublicKey(encoded)
	if err != nil {
		return out, fmt.Errorf("decode key: %w", err)
	}
	encrypted, err := hpke.Seal(key, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(shareInfo), page)
	if err != nil {
		return out, fmt.Errorf("encrypt page: %w", err)
	}
	out.Page, err = s.secrets.Seal(encrypted)
	return out, err
}
