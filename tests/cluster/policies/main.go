// enforce-policies KUBECONFIG NODE SERVICE_RANGES runs kube-router's NetworkPolicy
// controller, and none of its other parts, for one node of the test cluster.
package main

import (
	"os"
	"strings"
	"sync"

	"github.com/cloudnativelabs/kube-router/v2/pkg/controllers/netpol"
	"github.com/cloudnativelabs/kube-router/v2/pkg/healthcheck"
	"github.com/cloudnativelabs/kube-router/v2/pkg/options"
	"github.com/cloudnativelabs/kube-router/v2/pkg/svcip"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// watched gives the controller its informers.
type watched struct {
	informers.SharedInformerFactory
}

func (w watched) Pods() cache.SharedIndexInformer       { return w.Core().V1().Pods().Informer() }
func (w watched) Namespaces() cache.SharedIndexInformer { return w.Core().V1().Namespaces().Informer() }
func (w watched) NetworkPolicies() cache.SharedIndexInformer {
	return w.Networking().V1().NetworkPolicies().Informer()
}

func main() {
	client := must(kubernetes.NewForConfig(must(clientcmd.BuildConfigFromFlags("", os.Args[1]))))
	config := options.NewKubeRouterConfig()
	config.HostnameOverride, config.EnableIPv4, config.EnableIPv6 = os.Args[2], true, true
	ranges := must(svcip.NewValidator(svcip.Config{ClusterIPCIDRs: strings.Split(os.Args[3], ","), EnableIPv4: true, EnableIPv6: true}))

	// A factory starts only the informers that were asked for.
	factory := watched{informers.NewSharedInformerFactory(client, 0)}
	factory.Pods()
	factory.Namespaces()
	factory.NetworkPolicies()
	never := make(chan struct{})
	factory.Start(never)
	factory.WaitForCacheSync(never)

	tables, sets, err := netpol.NewIPTablesHandlers(config)
	if err != nil {
		panic(err)
	}
	controller := must(netpol.NewNetworkPolicyController(client, config, factory, &sync.Mutex{}, nil, tables, sets, ranges, nil))

	// The controller blocks until each heartbeat is read.
	heartbeats := make(chan *healthcheck.ControllerHeartbeat)
	var running sync.WaitGroup
	running.Add(1)
	go controller.Run(heartbeats, never, &running)
	for range heartbeats {
	}
}
