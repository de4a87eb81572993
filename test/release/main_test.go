// Package release_test tries what a release gives to its users. A file's name begins with its topic:
//
//	deploy    the examples that users copy from the directory deploy
//	image     the container image, in the ways in which people use other NATS images; make docker provides a
//	          Docker engine and the name of the image in MIDGE_TEST_IMAGE
//	tutorial  the commands in docs/tutorial, and in the how-to pages that are written like them
package release_test

import (
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
