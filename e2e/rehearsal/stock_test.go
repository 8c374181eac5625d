package rehearsal

import (
	"cmp"
	"context"

	"github.com/sluice-iot/sluice/e2e/stock"
)

// startStock must follow the rotation of the CA, because HAProxy and Mosquitto read that file only when they start.
func (r *rehearsal) startStock() {
	ctx, cancel := context.WithTimeout(r.t.Context(), r.patience())
	defer cancel()
	var err error
	r.stock, err = stock.Start(ctx, stock.Config{
		Binary:   r.config.binary,
		Dir:      r.dir,
		Nodes:    r.Nodes(),
		CA:       r.ca,
		Token:    r.token,
		Database: r.database.url,
	})
	must(r.t, err)
	r.t.Cleanup(r.stock.Close)
	r.stock.LosePackets()
}

func (r *rehearsal) checkStock(ctx context.Context) (string, error) {
	finishing, cancel := context.WithTimeout(ctx, r.patience())
	defer cancel()
	if err := cmp.Or(r.stock.AwaitLosses(finishing), r.stock.Finish(finishing), r.await(r.stored)); err != nil {
		return "", err
	}
	checking, cancel := context.WithTimeout(ctx, r.patience())
	defer cancel()
	return r.stock.Check(checking)
}
