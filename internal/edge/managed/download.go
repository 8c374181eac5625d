package managed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/manifest"
)

// chunkTimeout lets a chunk pass a link of 1 kbit/s.
const chunkTimeout = 3 * time.Minute

// errSuperseded interrupts a download, so that a large model does not delay a newer change.
var errSuperseded = errors.New("the desired settings have changed")

// download holds the blobs of an unfinished change by digest, complete or not. It outlives connections.
type download map[string]*strings.Builder

// blob returns a blob from the disk, or else from the cluster.
func (s *session) blob(ctx context.Context, digest string) (string, error) {
	if blob, err := s.store.blob(digest); err == nil || !manifest.ValidDigest(digest) {
		return blob, err
	}
	b := s.download[digest]
	if b == nil {
		b = new(strings.Builder)
		s.download[digest] = b
	}
	if manifest.Digest(b.String()) == digest {
		return b.String(), nil
	}
	for more := true; more; {
		chunk, err := s.chunk(ctx, manifest.Fetch{Digest: digest, Offset: uint64(b.Len())})
		if err != nil {
			return "", err
		}
		b.Grow(max(int(chunk.Size)-b.Len(), 0))
		b.Write(chunk.Data)
		more = len(chunk.Data) > 0 && b.Len() < int(chunk.Size)
	}
	if manifest.Digest(b.String()) != digest {
		delete(s.download, digest)
		return "", fmt.Errorf("the cluster no longer has the content %s", digest)
	}
	return b.String(), nil
}

func (s *session) chunk(ctx context.Context, f manifest.Fetch) (manifest.Chunk, error) {
	if len(s.desired) > 0 {
		return manifest.Chunk{}, errSuperseded
	}
	request, _ := json.Marshal(f) // a string and a number cannot fail
	if err := s.link.Publish(ctx, &edge.Packet{Topic: manifest.TopicFetch, Payload: request}); err != nil {
		return manifest.Chunk{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, chunkTimeout)
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return manifest.Chunk{}, ctx.Err()
		case payload := <-s.chunks:
			if chunk, err := manifest.DecodeChunk(payload); err != nil || chunk.Fetch == f {
				return chunk, err
			}
		}
	}
}
