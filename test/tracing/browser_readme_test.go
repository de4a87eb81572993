package tracing_test

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"image"
	"image/color"
	"image/png"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// readmeScreen is the screen that the README's picture of a trace is taken from.
var readmeScreen = screen{"readme", 1200, 1060, false}

// mapScreen is the screen that the pictures of the live page are taken from.
var mapScreen = screen{"readme", 1280, 900, false}

// TestReadmePictures regenerates the screenshots in the README. Run it with "make pictures".
func TestReadmePictures(t *testing.T) {
	dir := os.Getenv("MIDGE_PICTURES")
	if dir == "" {
		t.Skip("make pictures takes them")
	}
	b := startBrowser(t)
	b.request("Emulation.setScrollbarsHidden", map[string]any{"hidden": true}, nil)
	file := filepath.Join(t.TempDir(), "trace.html")
	if out, err := exec.Command(harness.Binary(t), "demo", "--html", file).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	b.open(file, readmeScreen)
	b.saveSmallScreenshot(filepath.Join(dir, "trace-page.png"))
	b.openLive(startDemo(t, ""), "", mapScreen)
	b.fill("#filter", "last", "1m")
	b.awaitChartPoints(3)
	b.await(`/mailer-2/.test(text("#findings"))`)
	s := mapScreen
	s.height = eval[int](b, `Math.ceil(document.querySelector("#map").getBoundingClientRect().bottom) + 12`)
	b.setScreen(s)
	b.saveSmallScreenshot(filepath.Join(dir, "map.png"))
	b.setScreen(mapScreen)
	b.click(`nav [href$="traces"]`)
	b.await(`all("#traces tr").find(row => /archive has not pulled/.test(row.innerText))?.querySelector("a").dispatchEvent(new MouseEvent("click"))`)
	b.await(`framed(".life") && one("iframe.panel").offsetHeight > 500`)
	b.saveSmallScreenshot(filepath.Join(dir, "live-traces.png"))
}

// saveSmallScreenshot saves a screenshot of the visible part of the page as a PNG file, with reduced colours to keep
// the file small.
func (b *browser) saveSmallScreenshot(file string) {
	b.t.Helper()
	var picture struct{ Data string }
	b.request("Page.captureScreenshot", nil, &picture)
	data, err := base64.StdEncoding.DecodeString(picture.Data)
	if err != nil {
		b.t.Fatal(err)
	}
	full, err := png.Decode(bytes.NewReader(data))
	if err != nil {
		b.t.Fatal(err)
	}
	var small bytes.Buffer
	if err := (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&small, reduceColours(full)); err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(file, small.Bytes(), 0o644); err != nil {
		b.t.Fatal(err)
	}
}

// reduceColours converts an image to a palette of its most frequent colours, and the red of a finding.
func reduceColours(full image.Image) *image.Paletted {
	area, count := full.Bounds(), make(map[color.Color]int)
	for y := area.Min.Y; y < area.Max.Y; y++ {
		for x := area.Min.X; x < area.Max.X; x++ {
			count[full.At(x, y)]++
		}
	}
	most := slices.SortedFunc(maps.Keys(count), func(a, b color.Color) int { return cmp.Compare(count[b], count[a]) })
	small := image.NewPaletted(area, append(most[:min(len(most), 255)], color.RGBA{0xc0, 0x26, 0x26, 0xff}))
	for y := area.Min.Y; y < area.Max.Y; y++ {
		for x := area.Min.X; x < area.Max.X; x++ {
			small.Set(x, y, full.At(x, y))
		}
	}
	return small
}
