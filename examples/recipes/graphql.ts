// GraphQL subscriptions across all processes. The server cancels the iterator when its visitor leaves, and that ends
// the subscription at once.
//
// Pass `typeDefs` and `resolvers` to your server, such as GraphQL Yoga, or to `makeExecutableSchema` for graphql-ws.
// Check in `subscribe` that the visitor may see the order, because the client's access token is the same for all
// visitors. With graphql-ws, take the visitor's tenant from the GraphQL context, because that library runs resolvers
// outside the async context of the request. The recipe ignores gaps, so pass `onGap` if a visitor must learn of a
// missed message.
//
// Return the subscription itself, and convert its messages in `resolve`. If you wrap it in an `async function*` of your
// own, JavaScript delays the cancellation until the next message, which may never come. Such a wrapper must pass a
// `signal` to `subscribe`, and abort it when the visitor leaves. A function that needs an iterator instead of an
// iterable, such as `withFilter` of graphql-subscriptions, must get `subscription[Symbol.asyncIterator]()`.
//
// To shut down, first end the visitors' subscriptions in your GraphQL server, as `dispose()` does in graphql-ws,
// because the HTTP server waits for them. Close the client last. Otherwise the visitors would see their subscriptions
// complete, and would not reconnect.
import type { Ringhold } from '@ringhold/sdk'

declare const client: Ringhold

type Order = { id: string; state: string }

export const typeDefs = `
  type Order { id: ID!, state: String! }
  type Query { version: Int }
  type Subscription { orderChanged(id: ID!): Order! }
`

export const resolvers = {
  Subscription: {
    orderChanged: {
      async subscribe(_: unknown, { id }: { id: string }, context?: { request?: Request }) {
        const subscription = await client.subscribe<Order>(`order:${id}`)
        // GraphQL Yoga does not cancel the iterator if the visitor has left by now.
        if (context?.request?.signal?.aborted) subscription.close()
        return subscription
      },
      resolve: ({ value }: { value: Order }) => value,
    },
  },
}

/** Sends an order to its subscribers in all processes. */
export function announce(order: Order) {
  return client.publish(`order:${order.id}`, order)
}
