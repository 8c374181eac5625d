package pod

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
)

// Secret makes the Secret of the nodes of a StatefulSet, unless it is there.
func (p *Pod) Secret(ctx context.Context, name, set string) error {
	secrets := "/api/v1/namespaces/" + p.namespace + "/secrets"
	switch err := p.call(ctx, http.MethodGet, secrets+"/"+name, nil, &struct{}{}); {
	case err == nil:
		p.say("Secret %s exists: nothing changed", name)
		return nil
	case code(err) != http.StatusNotFound:
		return fmt.Errorf("get Secret %s: %w", name, err)
	}
	s, err := p.statefulSet(ctx, set)
	if err != nil && code(err) != http.StatusNotFound {
		return fmt.Errorf("get StatefulSet %s: %w", set, err)
	}
	if s.Status.ReadyReplicas > 0 {
		return fmt.Errorf("the Secret %s is missing, and the running nodes would reject a node with a new one: restore it, or recreate it from SLUICE_CLUSTER_SECRET of a running process. "+
			"If the cluster has no CA (whose keys are encrypted with that secret), you can instead scale StatefulSet %s to 0 and back", name, set)
	}
	err = p.call(ctx, http.MethodPost, secrets, map[string]any{
		"metadata":   map[string]any{"name": name, "labels": map[string]string{"app.kubernetes.io/name": "sluice"}},
		"stringData": map[string]string{"cluster-secret": rand.Text(), "admin-token": rand.Text(), "viewer-token": rand.Text()},
	}, &struct{}{})
	if err != nil && code(err) != http.StatusConflict {
		return fmt.Errorf("create Secret %s: %w", name, err)
	}
	p.say("Secret %s created", name)
	return nil
}
