package server_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

// The remedy that explain gives for a full disk works. TestDisksFilledByOthers purges and deletes streams instead.
// [I-17] [J-70]
func TestRemedyForFullDiskWorks(t *testing.T) {
	withVolumeCluster(t, 1, 1<<30, func(t *testing.T, c *volumeCluster) {
		v := c.volumes[0]
		v.fill()
		c.await("the remedy", func(ctx context.Context) error {
			refusal := c.publish(ctx, "KEPT", 512<<10)
			m, err := c.client.Conn().RequestWithContext(ctx, "$JS.API.STREAM.EXPLAIN.KEPT", nil)
			if err == nil && (!isNoSpaceRefusal(refusal) || !strings.Contains(string(m.Data), "Free space on the disk")) {
				return fmt.Errorf("the explanation is %s", m.Data)
			}
			return err
		})
		v.mu.Lock()
		v.capacity = 1 << 30
		v.mu.Unlock()
		c.awaitRecovery()
	})
}
