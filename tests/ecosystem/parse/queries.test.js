// Geospatial and full-text queries from Parse's JavaScript guide. Parse Server creates the indexes
// on demand.
'use strict';

const assert = require('node:assert/strict');
const { after, before, describe, test } = require('node:test');
const Parse = require('parse/node');
const { Server } = require('../../support/node/server.js');
const { Application } = require('./application.js');

const point = (latitude, longitude) => new Parse.GeoPoint(latitude, longitude);

async function titlesOf(query) {
  const found = await query.find();
  return found.map(object => object.get('title'));
}

describe('Parse Server', () => {
  const quired = new Server();
  let application;

  before(async () => {
    await quired.start();
    application = new Application(quired.uriOf('parse'));
    await application.open();
  });

  after(async () => {
    await application?.close();
    await quired.destroy();
  });

  describe('geospatial queries', () => {
    const PLACES = {
      'San Francisco': [37.75, -122.68],
      Sacramento: [38.52, -121.5],
      Honolulu: [21.35, -157.93],
    };
    const airport = point(37.6189722, -122.3748889);

    const places = () => new Parse.Query('Place');

    /** Builds a Place object with a point and a triangle around it. */
    function place([title, [latitude, longitude]]) {
      const around = new Parse.Polygon([
        [latitude - 1, longitude - 1],
        [latitude - 1, longitude + 1],
        [latitude + 1, longitude],
      ]);
      return new Parse.Object('Place', { title, location: point(latitude, longitude), around });
    }

    before(() => Parse.Object.saveAll(Object.entries(PLACES).map(place)));

    test('return the nearest object first', async () => {
      const near = places().near('location', airport);
      assert.deepEqual(await titlesOf(near), ['San Francisco', 'Sacramento', 'Honolulu']);
      assert.deepEqual(await titlesOf(near.limit(1)), ['San Francisco']);
    });

    test('find objects within a distance, sorted or unsorted', async () => {
      const within = (...how) => titlesOf(places().withinKilometers('location', airport, ...how));
      assert.deepEqual(await within(3700), ['San Francisco', 'Sacramento']);
      assert.deepEqual((await within(3700, false)).sort(), ['Sacramento', 'San Francisco']);
      assert.deepEqual(await within(100), ['San Francisco']);
      assert.deepEqual(await within(10), []);
      const inMiles = await titlesOf(places().withinMiles('location', airport, 2600));
      assert.equal(inMiles.length, 3);
    });

    test('count objects within a distance', async () => {
      const within = places().withinKilometers('location', airport, 3700, false);
      assert.equal(await within.count(), 2);
    });

    test('find objects in boxes and polygons', async () => {
      const inBox = places().withinGeoBox('location', point(20, -160), point(22, -150));
      assert.deepEqual(await titlesOf(inBox), ['Honolulu']);
      const corners = [point(38, -122), point(39, -122), point(39, -121), point(38, -121)];
      const inPolygon = places().withinPolygon('location', corners);
      assert.deepEqual(await titlesOf(inPolygon), ['Sacramento']);
    });

    test('find polygons that contain a point', async () => {
      const around = places().polygonContains('around', point(21.3, -157.9));
      assert.deepEqual(await titlesOf(around), ['Honolulu']);
    });

    // Parse Server detects the missing index from the query error, creates it and retries.
    test('succeed after the index is dropped', async () => {
      const client = quired.client();
      try {
        const kept = client.db('parse').collection('Place');
        await kept.dropIndexes();
        const [nearest] = await titlesOf(places().near('location', airport));
        assert.equal(nearest, 'San Francisco');
        const names = (await kept.indexes()).map(({ name }) => name);
        assert.deepEqual(names, ['_id_', 'location_2d']);
      } finally {
        await client.close();
      }
    });
  });

  describe('text', () => {
    const TITLES = [
      'coffee',
      'Coffee Shopping',
      'Baking a cake',
      'baking',
      'Café Con Leche',
      'coffee and cream',
    ];

    const articles = (...how) => new Parse.Query('Article').fullText('title', ...how);

    before(() => {
      const made = TITLES.map(title => new Parse.Object('Article', { title }));
      return Parse.Object.saveAll(made);
    });

    test('search matches terms', async () => {
      const found = await titlesOf(articles('coffee'));
      assert.deepEqual(found.sort(), ['Coffee Shopping', 'coffee', 'coffee and cream']);
      assert.deepEqual((await titlesOf(articles('bake'))).sort(), ['Baking a cake', 'baking']);
    });

    test('search returns the best match first', async () => {
      const found = await articles('coffee cream').sortByTextScore().select('title').find();
      assert.equal(found[0].get('title'), 'coffee and cream');
      const scores = found.map(object => object.get('score'));
      assert.deepEqual(scores, scores.toSorted((one, other) => other - one));
      assert.ok(scores.every(score => score > 0));
    });

    test('search honours case, diacritic and language options', async () => {
      const found = (...how) => titlesOf(articles(...how));
      assert.deepEqual(await found('Coffee', { caseSensitive: true }), ['Coffee Shopping']);
      assert.deepEqual(await found('cafe'), ['Café Con Leche']);
      assert.deepEqual(await found('cafe', { diacriticSensitive: true }), []);
      assert.deepEqual(await found('leche', { language: 'spanish' }), ['Café Con Leche']);
    });
  });
});
